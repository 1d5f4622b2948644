package copies

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/fake/s3server"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func TestAListingAsksOnceForAllBackupsAndLeavesTheLogOut(t *testing.T) {
	t.Parallel()
	s := s3server.NewMock(t)
	p := place{opens(t, s.Copy), s.Root}
	for i := range 3 {
		p.send(t, newBackup(t, t.TempDir(), aday.Add(time.Duration(i)*time.Hour), 0))
	}
	s.Requests()
	if found, err := p.List(bg, "prod"); err != nil || len(found) != 3 {
		t.Fatalf("%+v, %v", found, err)
	}
	asked := s.Requests()
	if all := strings.Join(asked, "\n"); len(asked) != 1+2*3 || !strings.Contains(asked[0], "prefix=prod%2F2") || strings.Contains(all, "snapshot") {
		t.Errorf("requests:\n%s", all)
	}
}

func TestASilentStorageCostsOneTimeout(t *testing.T) {
	t.Parallel()
	s, e := s3server.NewMock(t), newBackup(t, t.TempDir(), aday, 0)
	s.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
		return true
	})
	p := opens(t, s.Copy)
	p.line.timeout = 200 * time.Millisecond
	for name, ask := range map[string]func() error{
		"list":   func() error { _, err := p.List(bg, "prod"); return err },
		"sizes":  func() error { _, err := p.ListSizes(bg, "prod/log"); return err },
		"send":   func() error { _, err := p.Send(bg, e, sealed); return err },
		"fetch":  func() error { _, err := p.Fetch(bg, "prod/"+e.Name(), t.TempDir(), opened); return err },
		"read":   func() error { _, err := p.ReadFile(bg, "file"); return err },
		"probe":  func() error { return p.Probe(bg, "prod") },
		"remove": func() error { return p.RemoveFile(bg, "file") },
	} {
		if err := ask(); !errors.Is(err, errSilent) || IsDamage(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if asked := s.Requests(); len(asked) > 7 {
		t.Errorf("it asked again: %q", asked)
	}
}

// The connection was opened under another context, and its own patience is five minutes.
func TestAHangingSFTPServerHoldsNoCallerUp(t *testing.T) {
	t.Parallel()
	hanging := sshd.Options{Room: 1, Hangs: true}
	p := onSFTP(t, hanging)
	p.line.timeout = 200 * time.Millisecond
	if err := p.WriteFile(bg, "prod/log/file", []byte("text")); !errors.Is(err, errSilent) {
		t.Errorf("a small file: %v", err)
	}
	p, e := onSFTP(t, hanging), newBackup(t, t.TempDir(), aday, 0)
	ctx, cancel := context.WithTimeout(bg, 200*time.Millisecond)
	defer cancel()
	if _, err := p.Send(ctx, e, sealed); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a backup: %v", err)
	}
}

func TestAnSFTPServerThatNeverStartsCostsOneTimeout(t *testing.T) {
	t.Parallel()
	c := sftpAt(t, sshd.New(t, sshd.Options{Mute: true}), t.TempDir())
	config, err := ServerConfig(bg, c, "")
	must(t, err)
	config.ConnectTimeout = 3 * time.Second
	if _, err := OnServer(bg, c, config); !strings.Contains(fmt.Sprint(err), "has not started within 3s") {
		t.Error(err)
	}
}

// inRegion has the storage refuse the requests that are signed for any other region.
func inRegion(s *s3server.Mock, region string, refuse func(http.ResponseWriter, *http.Request)) {
	s.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		wrong := !strings.Contains(r.Header.Get("Authorization"), "/"+region+"/s3/")
		if wrong {
			refuse(w, r)
		}
		return wrong
	})
}

func redirectTo(region string) func(http.ResponseWriter, *http.Request) {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Amz-Bucket-Region", region)
		w.WriteHeader(http.StatusMovedPermanently)
	}
}

func refuseInSilence(w http.ResponseWriter, _ *http.Request) {
	s3server.Refuse(w, http.StatusForbidden, "SignatureDoesNotMatch", "no")
}

func TestTheRegionIsFound(t *testing.T) {
	t.Setenv("AWS_DEFAULT_REGION", "")
	e := newBackup(t, t.TempDir(), aday, 0)
	for _, r := range []struct {
		name, actual, environment, inventory string
		refuse                               func(http.ResponseWriter, *http.Request)
		want                                 string
	}{
		{name: "by a redirect", actual: "eu-west-1", refuse: redirectTo("eu-west-1")},
		{name: "by a message", actual: "garage", refuse: func(w http.ResponseWriter, _ *http.Request) {
			s3server.Refuse(w, http.StatusBadRequest, "AuthorizationHeaderMalformed", "the region is wrong; expecting 'garage'")
		}},
		{name: "by asking", actual: "fr-par", refuse: func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("location") {
				fmt.Fprint(w, "<LocationConstraint>fr-par</LocationConstraint>")
			} else {
				w.WriteHeader(http.StatusMovedPermanently)
			}
		}},
		{name: "in the environment", actual: "eu-west-1", environment: "eu-west-1", refuse: refuseInSilence},
		{name: "despite the environment", actual: "eu-west-1", environment: "us-west-2", refuse: redirectTo("eu-west-1")},
		{name: "the default, despite the environment", actual: "us-east-1", environment: "us-west-2", refuse: refuseInSilence},
		{name: "in the inventory", actual: "eu-west-1", environment: "us-west-2", inventory: "eu-west-1", refuse: refuseInSilence},
		{name: "wrong in the inventory", actual: "eu-west-1", inventory: "us-west-2", refuse: redirectTo("eu-west-1"), want: "region eu-west-1, not in us-west-2"},
	} {
		t.Setenv("AWS_REGION", r.environment)
		s := s3server.NewMock(t)
		inRegion(s, r.actual, r.refuse)
		s.Copy.Region = r.inventory
		if _, err := opens(t, s.Copy).Send(bg, e, sealed); (err == nil) != (r.want == "") || !strings.Contains(fmt.Sprint(err), r.want) {
			t.Errorf("%s: %v", r.name, err)
		}
	}
}

func TestTheEnvironmentsRegionTravelsWithTheKeys(t *testing.T) {
	s := s3server.NewMock(t)
	inRegion(s, "eu-west-1", refuseInSilence)
	t.Setenv("AWS_REGION", "eu-west-1")
	keys, _, _, err := BucketKeys(s.Copy, "")
	must(t, err)
	t.Setenv("AWS_REGION", "")
	t.Setenv("AWS_DEFAULT_REGION", "")
	must(t, os.WriteFile(s.Copy.CredentialsFile, keys, 0o600))
	must(t, opens(t, s.Copy).Probe(bg, "prod"))
}

func TestAWrongClockIsNamed(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"RequestTimeTooSkewed", "AccessDenied"} {
		s := s3server.NewMock(t)
		s.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("Date", time.Now().Add(2*time.Hour).UTC().Format(http.TimeFormat))
			s3server.Refuse(w, http.StatusForbidden, code, "no")
			return true
		})
		_, err := opens(t, s.Copy).ReadFile(bg, "file")
		if text := fmt.Sprint(err); !strings.Contains(text, "clock is 2h0m0s behind") || strings.Contains(text, "credentials of") {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestRemovingACopyGoesOnPastAMissingObject(t *testing.T) {
	t.Parallel()
	p := kinds["S3"](t)
	p.send(t, newBackup(t, t.TempDir(), aday, 0))
	found, err := p.List(bg, "prod")
	must(t, err)
	lose(t, p.file(t, "snapshot.*"))
	must(t, found[0].Remove(bg))
	if left, _ := filepath.Glob(filepath.Join(p.root, "prod", backup.Name(aday), "*")); len(left) > 0 {
		t.Errorf("left: %q", left)
	}
}

func TestAProbeNamesTheStepThatFails(t *testing.T) {
	t.Parallel()
	for method, want := range map[string]string{http.MethodPut: ": send ", http.MethodGet: ": read ", http.MethodDelete: ""} {
		s := s3server.NewMock(t)
		s.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method == method {
				s3server.Refuse(w, http.StatusForbidden, "AccessDenied", "no")
			}
			return r.Method == method
		})
		err := opens(t, s.Copy).Probe(bg, "prod")
		text := fmt.Sprint(err)
		if want == "" && err != nil || want != "" && (!strings.Contains(text, want) || !strings.Contains(text, "s3:PutObject")) {
			t.Errorf("%s: %s", method, text)
		}
	}
}

// tunnels starts a proxy that demands a login, and connects to one address only. It counts its tunnels.
func tunnels(t *testing.T, login, to string) (*url.URL, *atomic.Int32) {
	var made atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte(login)) {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		if r.Host != to {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		out, err := net.Dial("tcp", to)
		if err != nil {
			t.Error(err)
			return
		}
		defer out.Close()
		in, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		made.Add(1)
		fmt.Fprint(in, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(in, out); in.Close() }()
		_, _ = io.Copy(out, in)
	}))
	t.Cleanup(proxy.Close)
	return &url.URL{Scheme: "http", Host: proxy.Listener.Addr().String()}, &made
}

func TestAMasterReachesABucketThroughTheProxy(t *testing.T) {
	t.Parallel()
	const password = `s3cr3t #;"@/%`
	s, forbidden := s3server.NewMock(t), s3server.NewMock(t)
	proxy, made := tunnels(t, "nodes:"+password, strings.TrimPrefix(s.Copy.Endpoint, "https://"))
	for _, r := range []struct {
		at             *s3server.Mock
		password, want string
	}{
		{s, password, "<nil>"},
		{s, "s3cr3t-of-last-year", "refuses the login of spec.proxy.credentialsFile"},
		{forbidden, password, "list it in spec.proxy.noProxy"},
	} {
		onMaster := r.at.Copy
		keys, _, _, err := BucketKeys(onMaster, "")
		must(t, err)
		proxy.User = url.UserPassword("nodes", r.password)
		keys, err = WithProxy(keys, onMaster, "", func(*url.URL) (*url.URL, error) { return proxy, nil })
		must(t, err)
		onMaster.CredentialsFile = filepath.Join(t.TempDir(), "credentials")
		must(t, os.WriteFile(onMaster.CredentialsFile, keys, 0o600))
		if text := fmt.Sprint(opens(t, onMaster).Probe(bg, "prod")); !strings.Contains(text, r.want) || strings.Contains(text, "s3cr3t") {
			t.Errorf("got %s, want %s", text, r.want)
		}
	}
	if direct := forbidden.Requests(); made.Load() == 0 || len(direct) > 0 {
		t.Errorf("%d tunnels, and past the proxy: %q", made.Load(), direct)
	}
}
