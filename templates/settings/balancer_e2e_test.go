//go:build e2e

package settings

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// startLocalBalancers runs one HAProxy that checks the API server as often as that many nodes do:
// it has the server under as many names. It returns the path of its log.
func (n *node) startLocalBalancers(t *testing.T, nodes int) string {
	c := clusters.BalancedLocally(clusters.Prod())
	c.Spec.Hosts = nil
	for i := range nodes {
		c.Spec.Hosts = append(c.Spec.Hosts, inventory.Host{Name: fmt.Sprint("cp-", i), InternalAddress: address, Role: inventory.RoleControlPlane})
	}
	files, err := templates.BalancerFiles(c, c.Spec.Hosts[0], templates.Balancer{CAPEM: []byte("unused")})
	must(t, err)
	dir := t.TempDir()
	config := strings.NewReplacer(templates.HAProxyCAPath, n.root+templates.PKIDir+"/ca.crt", templates.HAProxySocket, dir+"/socket").Replace(string(files[1].Content))
	config = regexp.MustCompile(`(?m)^ +(user|group|chroot) .*$`).ReplaceAllString(config, "")
	must(t, os.WriteFile(dir+"/config", []byte(config), 0o600))
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", dir+"/config")
	// The curve that HAProxy offers decides much of the cost, so it gets OpenSSL's defaults, as on a new host.
	cmd.Env = append(os.Environ(), "OPENSSL_CONF="+os.DevNull)
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Wait(), log.Close() })
	return log.Name()
}

// cores returns how much of a core a process uses: the median of three periods of d.
func cores(t *testing.T, p *process, d time.Duration) float64 {
	const ticksASecond = 100
	ticks := func() (sum float64) {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.pid))
		must(t, err)
		for _, field := range strings.Fields(string(stat))[13:15] { // utime and stime
			n, err := strconv.ParseFloat(field, 64)
			must(t, err)
			sum += n
		}
		return sum
	}
	var used []float64
	for range 3 {
		before := ticks()
		time.Sleep(d)
		used = append(used, (ticks()-before)/ticksASecond/d.Seconds())
	}
	slices.Sort(used)
	return used[1]
}

// TestLocalBalancers measures for two minutes, so only the suite "settings" runs it.
func TestLocalBalancers(t *testing.T) {
	t.Run("the checks of 200 nodes cost less than a tenth of a core", checksOf200Nodes)
}

func checksOf200Nodes(t *testing.T) {
	const nodes, settle, window = 200, 10 * time.Second, 12 * time.Second
	n := newNode(t, releases[0])
	must(t, n.serves(t, etcd))
	api := n.start(t, apiServer)
	must(t, api.ready())
	must(t, syscall.Mount("proc", "/proc", "proc", 0, "")) // of this namespace's processes
	time.Sleep(settle)
	idle := cores(t, api, window)
	log := n.startLocalBalancers(t, nodes)
	time.Sleep(settle) // the first handshakes cannot resume a session
	cost := cores(t, api, window) - idle
	t.Logf("kube-apiserver %s: %.3f cores when idle, and %.3f more for the checks of %d nodes", n.release, idle, cost, nodes)
	if cost >= 0.1 || cost < 0.005 {
		t.Errorf("the checks cost %.3f cores, want some, and less than 0.1", cost)
	}
	said, err := os.ReadFile(log)
	if must(t, err); bytes.Contains(said, []byte(" is DOWN")) {
		t.Errorf("a check failed:\n%.2000s", said)
	}
	said, err = os.ReadFile(api.log)
	if must(t, err); bytes.Count(said, []byte("TLS handshake error")) >= nodes {
		t.Errorf("the checks fill the API server's log:\n%s", said[len(said)-1000:])
	}
}
