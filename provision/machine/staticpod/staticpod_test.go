package staticpod

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
)

var cp1 = inventory.Host{Name: "cp-1", Address: "192.0.2.21", InternalAddress: "192.0.2.21"}

const own = "--advertise-address=192.0.2.21"

func podOf(name, namespace, image string, command ...string) string {
	return fmt.Sprintf("kind: Pod\nmetadata: {name: %s, namespace: %s}\nspec:\n  containers:\n  - image: %s\n    command: ['%s']\n", name, namespace, image, strings.Join(command, "', '"))
}

func manifestLine(file, content string) string {
	return "manifest " + base64.StdEncoding.EncodeToString([]byte(content)) + " /etc/kubernetes/manifests/" + file + "\n"
}

func componentLine(command ...string) string {
	return manifestLine(command[0]+".yaml", podOf(command[0], "kube-system", "r/"+command[0]+":v2", command...))
}

func processLine(command ...string) string {
	return "process 1000 of-" + command[0] + " " + base64.StdEncoding.EncodeToString([]byte(strings.Join(command, "\x00")+"\x00")) + "\n"
}

func parsed(t *testing.T, lines ...string) Master {
	t.Helper()
	m, err := parse(cp1, "now 2000\n"+strings.Join(lines, ""))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestWhatCountsAsAStrayManifest(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name, file, content string
		stray               bool
	}{
		{"a copy", "kube-apiserver.yaml.bak", podOf(apiServer, "kube-system", "i", apiServer), true},
		{"a copy with any name, although the original is gone", "my old etcd", podOf("etcd", "kube-system", "i", "etcd"), true},
		{"another static pod", "kube-vip.yaml", podOf("kube-vip", "kube-system", "i", "kube-vip"), false},
		{"a tenant's etcd", "events.yaml", podOf("etcd", "events", "i", "etcd"), false},
		{"notes", "README", "see: [the wiki", false},
		{"an empty file", "kube-apiserver.yaml~", "", false},
	} {
		m := parsed(t, componentLine(apiServer, own), manifestLine(row.file, row.content))
		if slices.Equal(m.Strays, []string{"/etc/kubernetes/manifests/" + row.file}) != row.stray {
			t.Errorf("%s: strays %q", row.name, m.Strays)
		}
	}
}

func TestProcessesAreComparedWithManifests(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name              string
		manifest, process []string
		down              bool
		differ            string
	}{
		{"the same", []string{own, "--v=2"}, []string{own, "--v=2"}, false, ""},
		{"another order", []string{own, "--v=2"}, []string{"--v=2", own}, false, ""},
		{"an old value", []string{own, "--token=new"}, []string{own, "--token=old"}, false, "--token"},
		{"one flag missing, one left over", []string{own, "--a=1"}, []string{own, "--b"}, false, "--a, --b"},
		{"a repeated flag", []string{own, "--a=1", "--a=2"}, []string{own, "--a=2"}, false, "--a"},
		{"a variable that the kubelet fills in", []string{own, "--a=$(IP)"}, []string{own, "--a=10.0.0.1"}, false, ""},
		{"another address, as the manifest says", []string{"--advertise-address=10.0.0.1"}, []string{"--advertise-address=10.0.0.1"}, false, ""},
		{"a tenant's API server", []string{own}, []string{"--advertise-address=10.244.0.7"}, true, ""},
	} {
		m := parsed(t, componentLine(append([]string{apiServer}, row.manifest...)...), processLine(append([]string{"/usr/local/bin/" + apiServer}, row.process...)...))
		var want []string
		if row.differ != "" {
			want = []string{"kube-apiserver runs with other values than its manifest for " + row.differ}
		}
		if got := m.Differences(); slices.Contains(m.Down(), apiServer) != row.down || !slices.Equal(got, want) {
			t.Errorf("%s: down %q, differences %q", row.name, m.Down(), got)
		}
	}
}

func TestFilesThatTheAPIServerHasNotRead(t *testing.T) {
	t.Parallel()
	for written, unread := range map[int]bool{900: false, 1001: false, 1500: true, 9000: false} { // it began at 1000, and it is 2000
		m := parsed(t, processLine(apiServer, own, "--audit-policy-file=/a b"), fmt.Sprintf("written %d /a b\n", written))
		if got := m.UnreadFiles(); slices.Equal(got, []string{"/a b"}) != unread {
			t.Errorf("written at %d: %q", written, got)
		}
	}
}

// reader is a host with containerd's lists, one file and one server.
type reader struct {
	host.Reader
	lists  map[string]string
	file   []byte
	server string
}

func (r reader) Query(_ context.Context, argv ...string) ([]byte, error) {
	return []byte(r.lists[argv[3]]), nil
}

func (r reader) ReadFile(context.Context, string) ([]byte, error) { return r.file, nil }

func (r reader) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, r.server)
}

func TestImagesAndTheServedCertificateAreCompared(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	served := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	other, _, err := certutil.GenerateSelfSignedCertKey("cp-1", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	command := []string{apiServer, own, "--tls-cert-file=/pki/apiserver.crt"}
	m := parsed(t, componentLine(command...), processLine(command...))
	for _, row := range []struct {
		name, image string
		file        []byte
		want        string
	}{
		{"all as written", "r/kube-apiserver:v2", served, ""},
		{"another name of the same image", "mirror/api:latest", served, ""},
		{"an old image", "r/kube-apiserver:v1", served, `kube-apiserver runs the image "r/kube-apiserver:v1"`},
		{"an old certificate", "r/kube-apiserver:v2", other, "kube-apiserver presents the certificate"},
	} {
		h := reader{file: row.file, server: server.Listener.Addr().String(), lists: map[string]string{
			"containers": "CONTAINER IMAGE RUNTIME\nof-kube-apiserver " + row.image + " runc\n",
			"images":     "REF TYPE DIGEST\nr/kube-apiserver:v1 t sha256:1\nr/kube-apiserver:v2 t sha256:2\nmirror/api:latest t sha256:2\n",
		}}
		got, err := m.AllDifferences(t.Context(), h, "etcd", "kube-controller-manager", "kube-scheduler")
		if text := strings.Join(got, "; "); err != nil || !strings.HasPrefix(text, row.want) || (text == "") != (row.want == "") {
			t.Errorf("%s: %q, %v", row.name, got, err)
		}
	}
}

// A copy of the shell stands in for the API server.
func TestTheScriptSeesARealProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program, policy := filepath.Join(dir, apiServer), filepath.Join(dir, "audit policy")
	for name, content := range map[string]string{policy: "", filepath.Join(dir, "a copy"): podOf("etcd", "kube-system", "i", "etcd"), filepath.Join(dir, ".hidden"): podOf("etcd", "kube-system", "i", "etcd")} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("/bin/sh", program); err != nil {
		t.Fatal(err)
	}
	api := exec.CommandContext(t.Context(), program, "-c", "read -r line", own, "--audit-policy-file="+policy)
	if _, err := api.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := api.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = api.Wait() }) // the context kills it
	out, err := exec.CommandContext(t.Context(), "sh", "-c", observeScript, "sh", dir).Output()
	if err != nil {
		t.Fatal(err)
	}
	m, err := parse(cp1, string(out))
	running := m.running(apiServer)
	if err != nil || len(running) != 1 || time.Since(running[0].began).Abs() > time.Minute {
		t.Fatalf("processes %v, error %v", running, err)
	}
	if _, seen := m.written[policy]; !seen || !slices.Equal(m.Strays, []string{filepath.Join(dir, "a copy")}) {
		t.Errorf("files %v, strays %q", m.written, m.Strays)
	}
}
