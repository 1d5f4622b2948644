package alert

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/golden"
)

var formats = []inventory.AlertFormat{inventory.AlertsAlertmanager, inventory.AlertsSlack, inventory.AlertsJSON}

func sample() Message {
	disk := Alert{
		Kind: "disk-full", Host: "cp-3", Severity: Critical, Text: "cp-3: the file system of /var/lib/etcd is 97 % full",
		Command: "du -xah /var/lib/etcd | sort -h | tail", RunOn: "cp-3", FoundOn: "cp-3",
	}
	work := Alert{
		Kind: "interrupted", Part: "upgrade", Severity: Warning,
		Text: "an upgrade was <!channel> interrupted", Command: "ha-install upgrade INVENTORY",
	}
	return Message{"prod", "cp-1", noon.Add(time.Hour), []Notice{
		{Alert: disk, Began: noon, Ended: noon.Add(59 * time.Minute)}, {Alert: work, Began: noon}, {Alert: down, Began: noon.Add(58 * time.Minute)},
	}}
}

func bodyOf(t *testing.T, m Message, format inventory.AlertFormat) string {
	body, err := m.Body(format)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestFormats(t *testing.T) {
	for _, format := range formats {
		golden.Check(t, string(format)+".json", []byte(bodyOf(t, sample(), format)))
		golden.Check(t, string(format)+"-test.json", []byte(bodyOf(t, Test("prod", "cp-1", noon), format)))
	}
}

func TestAChatGetsManyAlertsShortly(t *testing.T) {
	m := sample()
	for i := range 200 {
		m.Notices = append(m.Notices, Notice{Alert: Alert{Kind: "node-down", Host: fmt.Sprint("w-", i), Severity: Warning, Text: strings.Repeat("x", 300)}})
	}
	text := bodyOf(t, m, inventory.AlertsSlack)
	if len(text) > 10_000 || !strings.Contains(text, "cp-2: it does not answer") || !strings.Contains(text, "WARNING node-down w-199") {
		t.Errorf("%d bytes: %s", len(text), text)
	}
}

func TestNoFormatCarriesASecret(t *testing.T) {
	redact.Add("the-buckets-secret-key")
	m := sample()
	m.Notices[1].Text = "the storage rejects the-buckets-secret-key"
	for _, format := range formats {
		if body := bodyOf(t, m, format); strings.Contains(body, "secret-key") || !strings.Contains(body, "rejects "+redact.Mark) {
			t.Errorf("%s: %s", format, body)
		}
	}
}

const token = "/services/T000/B000/not-the-token-of-anybody"

// listen returns a server with TLS, its CA, and the requests that it has had.
func listen(t *testing.T, answer http.HandlerFunc) (_ *httptest.Server, ca string, requests chan string) {
	requests = make(chan string, 10)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		user, password, _ := r.BasicAuth()
		requests <- fmt.Sprintf("%s %s %s %s:%s\n%s", r.Method, r.URL, r.Header.Get("Content-Type"), user, password, body)
		answer(w, r)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})), requests
}

func TestWhatAServerReceives(t *testing.T) {
	server, ca, requests := listen(t, func(http.ResponseWriter, *http.Request) {})
	withLogin := strings.Replace(server.URL, "://", "://ops:not-a-password@", 1)
	for _, row := range []struct {
		format    inventory.AlertFormat
		url, want string
	}{
		{inventory.AlertsAlertmanager, server.URL, "POST /api/v2/alerts application/json :"},
		{inventory.AlertsAlertmanager, withLogin + "/am/", "POST /am/api/v2/alerts application/json ops:not-a-password"},
		{inventory.AlertsAlertmanager, server.URL + "/api/v2/alerts", "POST /api/v2/alerts application/json :"},
		{inventory.AlertsSlack, server.URL + token, "POST " + token + " application/json :"},
		{inventory.AlertsJSON, server.URL + "/in?key=1", "POST /in?key=1 application/json :"},
		{"", server.URL + "/ping", "GET /ping  :"},
	} {
		if err := Send(t.Context(), templates.AlertReceiver{Name: "on-call", Format: row.format, URL: row.url, CA: ca}, sample()); err != nil {
			t.Fatalf("%+v: %v", row, err)
		}
		want := row.want + "\n"
		if row.format != "" {
			want += bodyOf(t, sample(), row.format)
		}
		if got := <-requests; got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

func TestAFailedDeliveryNamesTheReceiverAndNotItsURL(t *testing.T) {
	refusing, ca, _ := listen(t, func(w http.ResponseWriter, r *http.Request) { http.Error(w, r.URL.Path, http.StatusNotFound) })
	moved, _, _ := listen(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			http.Redirect(w, r, "/login", http.StatusFound)
		}
	})
	closed, _, _ := listen(t, nil)
	closed.Close()
	for want, to := range map[string]templates.AlertReceiver{
		"the server answers 404 Not Found": {URL: refusing.URL + token, CA: ca},
		"the server answers 302 Found":     {URL: moved.URL + token, CA: ca},
		"unknown authority":                {URL: refusing.URL + token},
		"connection refused":               {URL: closed.URL + token, CA: ca},
		"holds no URL":                     {URL: token},
		"in the clear":                     {URL: strings.Replace(refusing.URL, "https://", "http://ops:not-a-password@", 1) + token},
	} {
		to.Name, to.Format = "on-call", inventory.AlertsSlack
		said := fmt.Sprint(Send(t.Context(), to, sample()))
		if !strings.HasPrefix(said, "on-call: ") || !strings.Contains(said, want) || strings.Contains(said, "token") {
			t.Errorf("got %q, want %q", said, want)
		}
	}
}

func TestAReceiverBehindAProxy(t *testing.T) {
	asked := make(chan string, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { asked <- r.URL.String() }))
	defer proxy.Close()
	to := templates.AlertReceiver{Name: "heartbeat", URL: "http://heartbeat.invalid/ping", Proxy: proxy.URL}
	if err := Send(t.Context(), to, Message{}); err != nil || <-asked != to.URL {
		t.Errorf("the proxy was not asked: %v", err)
	}
}
