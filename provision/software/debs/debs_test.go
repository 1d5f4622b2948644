package debs

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	"github.com/ulikunitz/xz"

	"github.com/ha-install/ha-install/provision/software/distribution"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// The files are Debian's and Ubuntu's own.
func TestTheEmbeddedKeysVerifyRealReleases(t *testing.T) {
	for own, other := range map[string]string{"trixie": "noble", "noble": "trixie"} {
		suite := own + "-updates"
		text := must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(must(os.ReadFile("testdata/" + suite + ".InRelease.gz")))))))
		block, _ := clearsign.Decode(text)
		then := must(packet.Read(block.ArmoredSignature.Body)).(*packet.Signature).CreationTime.Add(time.Hour)
		keysOf := func(name string) distribution.Options {
			return distribution.Options{Keys: must(must(distribution.Parse(name)).Keys())}
		}
		r, err := readRelease(text, suite, keysOf(own), then)
		if _, _, ok := r.lookUp("main/binary-arm64/Packages.xz"); err != nil || !ok || !strings.Contains(r.signer, "Archive Automatic Signing Key") {
			t.Errorf("%s: signer %q, index listed: %t, %v", suite, r.signer, ok, err)
		}
		if _, err := readRelease(text, suite, keysOf(other), then); !errors.Is(err, distribution.ErrSignature) {
			t.Errorf("%s with the keys of %s: %v", suite, other, err)
		}
		if _, err := readRelease(text, own, keysOf(own), then); err == nil {
			t.Errorf("%s passed for %s", suite, own)
		}
	}
}

func newKey(name string, seconds uint32) *openpgp.Entity {
	return must(openpgp.NewEntity(name, "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA, KeyLifetimeSecs: seconds}))
}

func sign(text string, by ...*openpgp.Entity) string {
	var keys []*packet.PrivateKey
	for _, e := range by {
		keys = append(keys, e.PrivateKey)
	}
	var b strings.Builder
	w := must(clearsign.EncodeMulti(&b, keys, nil))
	must(io.WriteString(w, text))
	w.Close()
	return b.String() + "\n"
}

func TestReadRelease(t *testing.T) {
	const text = "Codename: bookworm\n"
	known, expired, unknown := newKey("known", 0), newKey("old", 60), newKey("unknown", 0)
	now := time.Now().UTC().Add(time.Hour)
	until := func(d time.Duration) string { return text + "Valid-Until: " + now.Add(d).Format(time.RFC1123) + "\n" }
	for _, row := range []struct {
		name, file string
		skip       bool
		want       string
	}{
		{"one valid signature is enough", sign(until(time.Hour), unknown, expired, known), false, "<nil>"},
		{"an unknown key", sign(text, unknown), false, "unknown entity"},
		{"an expired key", sign(text, expired), false, "key expired"},
		{"a changed byte", strings.Replace(sign(text+"A: 1\n", known), "A: 1", "A: 2", 1), false, "invalid signature"},
		{"no signature", text, false, "not signed"},
		{"signatures skipped", sign(text, unknown), true, "<nil>"},
		{"text after the signature", sign("Codename: sid\n", known) + text, false, `describes "sid"`},
		{"an expired file", until(-time.Hour), true, "expired on"},
		{"an unreadable date", text + "Valid-Until: soon\n", true, "invalid Valid-Until"},
	} {
		_, err := readRelease([]byte(row.file), "bookworm", distribution.Options{Keys: openpgp.EntityList{known, expired}, SkipSignatures: row.skip}, now)
		if !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("%s: %v, want %q", row.name, err, row.want)
		}
	}
}

// index expands "NAME VERSION; Field: value + NAME VERSION".
func index(packages string) (text string) {
	for spec := range strings.SplitSeq(packages, " + ") {
		if name, rest, ok := strings.Cut(spec, " "); ok {
			text += fmt.Sprintf("Package: %s\nFilename: pool/%[1]s.deb\nSize: 7\nSHA256: %064d\nVersion: %s\n\n", name, 0, strings.ReplaceAll(rest, "; ", "\n"))
		}
	}
	return text
}

type archive struct {
	dir   string
	files map[string][]byte
}

func (a archive) Bytes(_ context.Context, url string) ([]byte, error) { return a.files[url], nil }

func (a archive) File(_ context.Context, url, sum string, size int64) (string, error) {
	data, file := a.files[url], filepath.Join(a.dir, sum)
	if fmt.Sprintf("%x", sha256.Sum256(data)) != sum || int64(len(data)) != size {
		return "", errors.New("wrong sum")
	}
	return file, os.WriteFile(file, data, 0o600)
}

func TestOpen(t *testing.T) {
	const name = "main/binary-arm64/Packages"
	d, key, a := distribution.All()[0], newKey("test", 0), archive{t.TempDir(), map[string][]byte{}}
	suites := d.Repositories("arm64")
	for i, packages := range []string{"app 1.9", "", "app 1.10 + app 1.10~rc1"} {
		text := "Codename: " + suites[i].Suite + "\nSHA256:\n"
		for _, format := range []string{".gz", ".xz"} {
			var b bytes.Buffer
			var w io.WriteCloser = gzip.NewWriter(&b)
			if format == ".xz" {
				w = must(xz.NewWriter(&b))
			}
			must(io.WriteString(w, index(packages)))
			w.Close()
			a.files[suiteFile(suites[i], name+format)] = b.Bytes()
			text += fmt.Sprintf(" %x %d %s\n", sha256.Sum256(b.Bytes()), b.Len(), name+format)
		}
		a.files[suiteFile(suites[i], "InRelease")] = []byte(sign(text, key))
	}
	o := distribution.Options{Fetcher: a, Keys: openpgp.EntityList{key}}
	want := distribution.Package{Name: "app", Version: "1.10", URL: "https://deb.debian.org/debian-security/pool/app.deb",
		SHA256: strings.Repeat("0", 64), Signer: describeKey(key), Size: 7}
	for _, format := range []string{".gz", ".xz"} {
		if got := must(must(Open(t.Context(), d, "arm64", o)).Needs([]string{"app"})); len(got) != 1 || got[0] != want {
			t.Errorf("%s: %+v, want %+v", format, got, want)
		}
		delete(a.files, suiteFile(suites[2], name+format))
	}
	for arch, want := range map[string]string{"arm64": "wrong sum", "amd64": "lists no main/binary-amd64"} {
		if _, err := Open(t.Context(), d, arch, o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", arch, err, want)
		}
	}
	if _, err := Open(t.Context(), d, "arm64", distribution.Options{Fetcher: a}); !errors.Is(err, distribution.ErrSignature) {
		t.Errorf("with the embedded keys: %v", err)
	}
}

// needs returns the names that Needs gives, or the first line of its error.
func needs(controls []*Control, names ...string) string {
	x := &Index{name: "debian", bareHost: distribution.All()[0].Family.BareHost, packages: map[string]entry{}}
	x.add(controls, "URL", "")
	packages, err := x.Needs(names)
	if err != nil {
		return strings.Split(err.Error(), "\n")[0]
	}
	var got []string
	for _, p := range packages {
		got = append(got, p.Name)
	}
	return strings.Join(got, " ")
}

func TestNeeds(t *testing.T) {
	for _, row := range []struct{ name, packages, want string }{
		{"a cycle and a folded line", "a 1; Pre-Depends: b + b 1; Depends: a,;  c:any + c 1", "a b c"},
		{"the bare host is omitted", "a 1; Depends: b, c + b 1; Essential: yes + sudo 1; Depends: c + c 1", "a"},
		{"an alternative on the bare host", "a 1; Depends: b | sudo + b 1 + sudo 1", "a"},
		{"the first alternative that fits", "a 1; Depends: x | b (>> 1) | c | d + b 1 + c 1 + d 1", "a c"},
		{"the more important provider", "a 1; Depends: v + b 1; Provides: v + c 1; Provides: v; Priority: required", "a c"},
		{"a provider with a version", "a 1; Depends: v (>= 2) + b 3; Provides: v + c 1; Provides: w, v (= 2)", "a c"},
		{"too old", "a 1; Depends: b (>= 1:1) + b 2", "a 1 depends on b (>= 1:1), which debian does not have"},
		{"unknown", "b 1", "debian has no package a"},
		{"no sum", "a 1; SHA256: ", `URL: package "a" has an invalid Version, Filename, Size or SHA256`},
	} {
		if got := needs(must(ReadControls(strings.NewReader(index(row.packages)))), "a"); got != row.want {
			t.Errorf("%s: %q, want %q", row.name, got, row.want)
		}
	}
}

// The index is a cut of Debian 12's. Each line of bookworm.apt has names, and what
// `apt-get --simulate --no-install-recommends install` adds for them to a bare host.
func TestNeedsAgreesWithApt(t *testing.T) {
	controls := must(readIndex("testdata/bookworm.Packages.gz", ".gz"))
	for line := range strings.Lines(string(must(os.ReadFile("testdata/bookworm.apt")))) {
		names, want, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if got := needs(controls, strings.Fields(names)...); got != want {
			t.Errorf("%s:\n got %s\nwant %s", names, got, want)
		}
	}
}
