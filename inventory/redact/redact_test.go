package redact

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html/template"
	"net/url"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func only(t *testing.T, secrets ...string) {
	t.Cleanup(func() {
		clear(known.secrets)
		clear(known.public)
		known.stale = true
	})
	Add(secrets...)
}

func marshaled(t *testing.T, marshal func(any) ([]byte, error), text string) string {
	data, err := marshal(text)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestEveryQuotationIsHidden(t *testing.T) {
	for _, secret := range []string{"Zq7Zq7Zq7Zq7", `Zq7"<a>'\ ä+/%&Zq7`, "Zq7 first\n  Zq7 second\r\nZq7 third\n", " Zq7\tZq7Zq7 "} {
		only(t, secret)
		var page strings.Builder
		if err := template.Must(template.New("").Parse("<p>{{.}}")).Execute(&page, secret); err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{
			secret, fmt.Sprintf("%q", secret), fmt.Sprintf("%+q", secret), fmt.Sprintf("%q", fmt.Sprintf("%q", secret)), page.String(),
			marshaled(t, json.Marshal, secret), marshaled(t, yaml.Marshal, secret), strings.ReplaceAll(secret, "\n", "\n    "),
			url.QueryEscape(secret), url.PathEscape(secret), url.UserPassword("me", secret).String(),
		} {
			if got := Text("got " + text + "."); strings.Contains(got, "Zq7") || !strings.HasPrefix(got, "got ") {
				t.Errorf("%q became %q", text, got)
			}
		}
		for _, before := range []string{"", "a", "me:", "user:"} {
			encoded := base64.StdEncoding.EncodeToString([]byte(before + secret + "!"))
			if got := Text(encoded); len(strings.ReplaceAll(got, Mark, "")) > 12 {
				t.Errorf("%s became %s", encoded, got)
			}
		}
	}
}

func TestWhatIsHiddenWhere(t *testing.T) {
	for _, r := range []struct{ secret, text, want string }{
		{"80417723", "80417723, 8.0417723e+07, 80,417,723 and 8.0417723 × 10⁰⁷", "#, #, # and # × 10⁰⁷"},
		{"804177", "{Value:804177} of 18041770", "{Value:#} of 18041770"},
		{"0777123", "got 261715", "got #"},
		{"hunter2", "hunter2=hunter23", "#=hunter23"},
		{"admin", `admin.conf of "admin", 'admin' and \"admin\"`, `admin.conf of "#", '#' and \"#\"`},
		{"1", `1 of "1"`, `1 of "1"`},
		{"true", `"true"`, `"true"`},
		{"password", "sudo refused the password", "sudo refused the password"},
		{"production", "ha-install apply production.yaml", "ha-install apply production.yaml"},
		{"abababab", "xababababab", "x#"},
		{"postgres://app:p%40ss-word@db/shop", "wrong password p@ss-word for app at db", "wrong password # for app at db"},
		{"-----BEGIN KEY-----\nAAAABBBB\n-----END KEY-----", "want -----BEGIN KEY-----, got AAAABBBB", "want -----BEGIN KEY-----, got #"},
	} {
		t.Run(r.secret, func(t *testing.T) {
			only(t, r.secret)
			Exempt("production.yaml")
			if got := strings.ReplaceAll(Text(r.text), Mark, "#"); got != r.want {
				t.Errorf("got %q, want %q", got, r.want)
			}
		})
	}
}

func TestJSONKeepsItsShape(t *testing.T) {
	only(t, "80417723", "finished", "elapsedSeconds", `a","b":"c`, `ends with \`)
	const given = `{"kind":"finished","elapsedSeconds":80417723,"a":"a","b":"c","message":"got 80417723, a\",\"b\":\"c and ends with \\"}` + "\n"
	const want = `{"kind":"finished","elapsedSeconds":80417723,"a":"a","b":"c","message":"got (hidden), (hidden) and (hidden)"}` + "\n"
	var out bytes.Buffer
	if _, err := NewWriter(&out).Write([]byte(given)); err != nil || out.String() != want {
		t.Errorf("got %s, %v", &out, err)
	}
}

func TestASecretMayBeSplitAnywhere(t *testing.T) {
	only(t, "Zq7Zq7Zq7", "admin", "hunter2", "first line\nsecond line")
	const text = "a Zq7Zq7Zq7 'admin' hunter2 first line\nsecond line, Zq7"
	for size := 1; size <= len(text); size++ {
		var out strings.Builder
		w := NewWriter(&out)
		for rest := text; rest != ""; rest = rest[min(size, len(rest)):] {
			if _, err := w.Write([]byte(rest[:min(size, len(rest))])); err != nil {
				t.Fatal(err)
			}
		}
		err := w.Flush()
		if got := strings.ReplaceAll(out.String(), Mark+"\n"+Mark, Mark); err != nil || got != Text(text) {
			t.Errorf("in writes of %d bytes: %q, %v", size, got, err)
		}
	}
	var out strings.Builder
	const prompt = "Type yes to continue: "
	if _, err := NewWriter(&out).Write([]byte(prompt)); err != nil || out.String() != prompt {
		t.Errorf("the prompt is %q, %v", &out, err)
	}
}

func TestFieldsAndURLs(t *testing.T) {
	only(t)
	var document any
	if err := yaml.Unmarshal([]byte(`{db: {rootPassword: secret-1, existingSecret: public-1, topologyKey: public-2}, token: 80417723,
  env: [{name: API_KEY, value: secret-2}, {name: HOST, value: public-3}],
  urls: ['https://public-4:secret-3@public-5/x', 'https://h/x?ref=public-6&token=secret-4', 'https://secret-5-of-some-length@h']}`), &document); err != nil {
		t.Fatal(err)
	}
	AddFields(document)
	if got := Text(fmt.Sprint(document)); strings.Contains(got, "secret-") || strings.Contains(got, "0417723") || strings.Count(got, "public-") != 6 {
		t.Errorf("got %s", got)
	}
}
