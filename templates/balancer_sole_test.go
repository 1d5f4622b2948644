package templates

import (
	"crypto/tls"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func oneMaster(c *inventory.Cluster, workers int) *inventory.Cluster {
	c.Spec.Hosts = slices.Concat(c.Balancers(), c.ControlPlanes()[:1], slices.Repeat(c.Workers()[:1], workers))
	return c
}

func TestEveryBalancerIsPatientWithTheOnlyMaster(t *testing.T) {
	for name, c := range map[string]*inventory.Cluster{
		"with a VIP": oneMaster(clusters.Prod(), 1),
		"local":      oneMaster(clusters.BalancedLocally(clusters.Prod()), 1),
		"many local": oneMaster(clusters.BalancedLocally(clusters.Prod()), timing.LocalFewNodes),
	} {
		files, err := BalancerFiles(c, c.Spec.Hosts[0], Balancer{Interface: "eth0", CAPEM: []byte("CA")})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{" inter 4000ms fastinter 1000ms downinter 1s fall 8 ", "\n    timeout check 0\n"} {
			if config := string(files[1].Content); !strings.Contains(config, want) {
				t.Errorf("%s: no %q in\n%s", name, want, config)
			}
		}
	}
}

func TestHAProxyWaitsForTheOnlyMastersHandshake(t *testing.T) {
	asked := make(chan struct{})
	note := sync.OnceFunc(func() { close(asked) })
	api := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { note() }))
	api.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		time.Sleep(2 * timing.ConnectTimeout)
		return api.TLS, nil
	}}
	api.StartTLS()
	defer api.Close()

	c, dir := oneMaster(clusters.Prod(), 1), t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})
	files, err := BalancerFiles(c, c.Spec.Hosts[0], Balancer{Interface: "eth0", CAPEM: ca})
	if err != nil {
		t.Fatal(err)
	}
	at := writeAll(t, dir, files[:1])
	config := strings.NewReplacer(
		HAProxyCAPath, at[HAProxyCAPath], " kubernetes", " "+api.Certificate().DNSNames[0],
		net.JoinHostPort(c.ControlPlanes()[0].InternalAddress, strconv.Itoa(APIServerPort)), api.Listener.Addr().String(),
	).Replace(string(files[1].Content))
	// It needs no root and no port, and asks no agent.
	config = regexp.MustCompile(`(?m)^ +(user|group|chroot|stats|maxconn|default-server weight) .*$`).ReplaceAllString(config, "")
	config = regexp.MustCompile(`(?m)^ +bind .*:(\d+)$`).ReplaceAllString(config, "    bind unix@$1")
	if err := os.WriteFile(dir+"/config", []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	balancer := exec.Command("/usr/sbin/haproxy", "-db", "-f", "config")
	balancer.Dir, balancer.Stdout, balancer.Stderr = dir, &said, &said
	if err := balancer.Start(); err != nil {
		t.Fatal(err)
	}
	stop := sync.OnceFunc(func() { _, _ = balancer.Process.Kill(), balancer.Wait() })
	defer stop()
	select {
	case <-asked:
	case <-time.After(time.Minute):
		stop()
		t.Errorf("no check outlasted the handshake:\n%s", &said)
	}
}
