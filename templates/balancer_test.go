package templates

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// caPEM is a certificate that a program will load.
func caPEM(t *testing.T) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ca := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "kubernetes"}, NotAfter: time.Now().Add(time.Hour), IsCA: true}
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// program finds an optional program, also searching sbin.
func program(t *testing.T, name string) string {
	t.Helper()
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	t.Logf("%s is not installed here: its own check of the configuration was not asked", name)
	return ""
}

// writeAll writes the files under dir, rewrites the paths inside them to match, and returns
// their locations.
func writeAll(t *testing.T, dir string, list []File) map[string]string {
	t.Helper()
	at := map[string]string{}
	var pairs []string
	for _, f := range list {
		at[f.Path] = filepath.Join(dir, filepath.FromSlash(f.Path))
		pairs = append(pairs, f.Path, at[f.Path])
	}
	turn := strings.NewReplacer(pairs...)
	for _, f := range list {
		if err := os.MkdirAll(filepath.Dir(at[f.Path]), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(at[f.Path], []byte(turn.Replace(string(f.Content))), f.Mode); err != nil {
			t.Fatal(err)
		}
	}
	return at
}

// The programs themselves accept what is generated, for one balancer and two,
// with a VIP of either family.
func TestBalancerProgramsAcceptTheirFiles(t *testing.T) {
	haproxy, keepalived := program(t, "haproxy"), program(t, "keepalived")
	iface := multicastInterface(t)
	if iface == "" {
		iface, keepalived = "eth0", ""
	}
	alone := clusters.Prod()
	alone.Spec.Hosts = append(alone.Spec.Hosts[:1:1], alone.Spec.Hosts[2:]...)
	six := clusters.Prod()
	six.Spec.Endpoint.Host, six.Spec.LoadBalancer.VIP = "2001:db8::100", "2001:db8::100"
	for i := range six.Spec.Hosts {
		six.Spec.Hosts[i].InternalAddress = "2001:db8::" + strconv.Itoa(i+1)
	}
	named := clusters.Prod()
	named.Spec.Endpoint = inventory.Endpoint{Host: "api.example.org", Port: 443}
	named.Spec.LoadBalancer.VIP = "198.51.100.99"
	masters := clusters.Prod()
	clusters.OnMasters(masters)
	for name, c := range map[string]*inventory.Cluster{"two": clusters.Prod(), "one": alone, "one master": oneMaster(clusters.Prod(), 1), "IPv6": six, "a DNS name": named, "on the masters": masters, "local": clusters.BalancedLocally(masters)} {
		t.Run(name, func(t *testing.T) {
			list, err := BalancerFiles(c, append(c.Balancers(), c.Nodes()...)[0], Balancer{Interface: iface, CAPEM: caPEM(t)})
			if err != nil {
				t.Fatal(err)
			}
			at := writeAll(t, t.TempDir(), list)
			if haproxy != "" {
				if out, err := exec.Command(haproxy, "-c", "-f", at[HAProxyConfigPath]).CombinedOutput(); err != nil || strings.Contains(string(out), "WARNING") {
					t.Errorf("haproxy -c: %v\n%s", err, out)
				}
			}
			if keepalived != "" && !c.BalancesLocally() {
				if out, err := exec.Command(keepalived, "-t", "-f", at[KeepalivedPath]).CombinedOutput(); err != nil || len(out) > 0 {
					t.Errorf("keepalived -t: %v\n%s", err, out)
				}
			}
		})
	}
}

// keepalived accepts only unrouted adverts from its peers' addresses. A host without peers must
// accept none.
func TestKeepalivedAcceptsOnlyItsPeers(t *testing.T) {
	alone := clusters.Prod()
	alone.Spec.Hosts = append(alone.Spec.Hosts[:1:1], alone.Spec.Hosts[2:]...)
	six := clusters.Prod()
	six.Spec.Endpoint.Host, six.Spec.LoadBalancer.VIP = "2001:db8::100", "2001:db8::100"
	six.Spec.Hosts = alone.Spec.Hosts
	masters := clusters.Prod()
	clusters.OnMasters(masters)
	const near = " min_ttl 255 max_ttl 255"
	for _, tt := range []struct {
		name string
		c    *inventory.Cluster
		want []string
	}{
		{"two balancers", clusters.Prod(), []string{"198.51.100.12" + near}},
		{"one balancer", alone, []string{"127.0.0.1" + near}},
		{"one balancer, a VIP of IPv6", six, []string{"::1" + near}},
		{"three masters", masters, []string{"198.51.100.22" + near, "198.51.100.23" + near}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f, err := KeepalivedFile(tt.c, tt.c.Balancers()[0], Balancer{Interface: "eth0"})
			if err != nil {
				t.Fatal(err)
			}
			_, after, _ := strings.Cut(string(f.Content), "unicast_peer {")
			list, _, _ := strings.Cut(after, "}")
			var got []string
			for line := range strings.Lines(strings.TrimSpace(list)) {
				got = append(got, strings.TrimSpace(line))
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("peers %q, want %q", got, tt.want)
			}
			for i, address := range KeepalivedPeers(f.Content) {
				if address+near != tt.want[i] {
					t.Errorf("peer %q is read, want that of %q", address, tt.want[i])
				}
			}
		})
	}
}

// multicastInterface returns a real interface, because keepalived checks it.
func multicastInterface(t *testing.T) string {
	t.Helper()
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range interfaces {
		if want := net.FlagUp | net.FlagMulticast; i.Flags&want == want && i.Flags&net.FlagLoopback == 0 {
			return i.Name
		}
	}
	t.Log("no network here: keepalived's own check of the configuration was not asked")
	return ""
}

func TestBalancerCheckScript(t *testing.T) {
	status := http.StatusOK
	health := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(status) }))
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	closed := httptest.NewServer(nil)
	closed.Close()

	tests := []struct {
		name   string
		status int
		port   string
		ask    string
		want   bool
	}{
		{"an API server is up: it answers", 200, portOf(health.Listener.Addr().String()), "answers", true},
		{"an API server is up: it is ready", 200, portOf(health.Listener.Addr().String()), "ready", true},
		{"no API server is up: it answers", 503, portOf(health.Listener.Addr().String()), "answers", true},
		{"no API server is up: it is not ready", 503, portOf(health.Listener.Addr().String()), "ready", false},
		{"HAProxy is gone", 0, portOf(closed.Listener.Addr().String()), "answers", false},
		{"HAProxy hangs with its port open", 0, portOf(mute.Addr().String()), "answers", false},
		{"an unknown question", 200, portOf(health.Listener.Addr().String()), "", false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			status = tt.status
			script := strings.ReplaceAll(string(embedded("check-haproxy", "").Content), "/"+strconv.Itoa(inventory.BalancerHealthPort), "/"+tt.port)
			out, err := exec.Command("bash", "-c", script, "check", tt.ask).CombinedOutput()
			if (err == nil) != tt.want {
				t.Errorf("got %v, want success %t\n%s", err, tt.want, out)
			}
		})
	}
	health.Close()
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}

func TestBalancerFilesRefuses(t *testing.T) {
	good := Balancer{Interface: "eth0", CAPEM: []byte("CA")}
	tests := []struct {
		name   string
		host   string
		change func(*inventory.Cluster)
		b      Balancer
		want   string
	}{
		{"a master beside dedicated balancers", "cp-1", nil, good, "role is control-plane, and with spec.loadBalancer.mode dedicated"},
		{"a worker where the masters balance", "w-1", clusters.OnMasters, good, "role is worker, and with spec.loadBalancer.mode masters"},
		{"an external balancer", "lb-1", func(c *inventory.Cluster) { c.Spec.LoadBalancer.Mode = inventory.BalancerExternal }, good, "the user's own"},
		{"a name with no VIP behind it", "lb-1", func(c *inventory.Cluster) { c.Spec.Endpoint.Host, c.Spec.LoadBalancer.VIP = "api.example.org", "" }, good, "no VIP"},
		{"no CA to verify against", "lb-1", nil, Balancer{Interface: "eth0"}, "would trust anybody"},
		{"no interface", "lb-1", nil, Balancer{CAPEM: []byte("CA")}, "no interface"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := clusters.Prod()
			if tt.change != nil {
				tt.change(c)
			}
			_, err := BalancerFiles(c, clusters.Host(c, tt.host), tt.b)
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func TestOnlyManyLocalBalancersAskRarely(t *testing.T) {
	for nodes, want := range map[int]string{timing.LocalFewNodes: " inter 450ms fastinter 20ms downinter 1s fall 8 ", timing.LocalFewNodes + 1: " inter 4000ms fastinter 100ms downinter 2s fall 2 "} {
		c := clusters.BalancedLocally(clusters.Prod())
		c.Spec.Hosts = append(c.ControlPlanes(), slices.Repeat(c.Workers()[:1], nodes-3)...)
		files, err := BalancerFiles(c, c.Spec.Hosts[0], Balancer{CAPEM: []byte("CA")})
		if err != nil {
			t.Fatal(err)
		}
		if config := string(files[1].Content); !strings.Contains(config, want) || strings.Contains(config, "timeout check 0") != (nodes > timing.LocalFewNodes) {
			t.Errorf("%d nodes:\n%s", nodes, config)
		}
	}
}

func TestBalancersWithIPv6(t *testing.T) {
	both := clusters.Prod()
	both.Spec.LoadBalancer.IPv6VIP = "2001:db8::10"
	for c, want := range map[*inventory.Cluster]string{clusters.OnlyIPv6(clusters.Prod()): "unicast_ttl 255", both: "2001:db8::10/128 dev eth0 " + IPv6VIPMark} {
		files, err := BalancerFiles(c, c.Balancers()[0], Balancer{Interface: "eth0", CAPEM: []byte("CA")})
		if err != nil {
			t.Fatal(err)
		}
		haproxy, keepalived := string(files[1].Content), string(files[3].Content)
		if !strings.Contains(haproxy, "bind [::]:6443 v4v6") || !strings.Contains(keepalived, want) {
			t.Errorf("want %q:\n%s%s", want, haproxy, keepalived)
		}
		if read, lb := KeepalivedSettings(files[3].Content), c.Spec.LoadBalancer; read.VIP != lb.VIP || read.IPv6VIP != lb.IPv6VIP {
			t.Errorf("read %+v, want %+v", read, lb)
		}
	}
}
