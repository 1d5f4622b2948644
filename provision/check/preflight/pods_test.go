package preflight

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// workerSaying is a worker whose script printed these lines.
func workerSaying(t *testing.T, lines ...string) checkedHost {
	t.Helper()
	facts, err := hostfacts.Parse([]byte("clock_begin=1\nclock_end=1\n"+strings.Join(lines, "\n")), time.Now(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	c := clusters.Prod()
	return checkedHost{cluster: c, opt: &Options{NetworkPolicy: true}, host: hostNamed(c, "w-1"), facts: facts}
}

func TestNameServers(t *testing.T) {
	for content, want := range map[string]Severity{
		"nameserver 192.0.2.1":                             OK,
		"#nameserver 127.0.0.1\nnameserver\t192.0.2.1 # a": OK,
		"nameserver 127.0.0.1\r":                           Error,
		"nameserver 192.0.2.1\nnameserver 127.0.1.1":       Error,
		"nameserver ::1":                                   Error,
		"nameserver 0.0.0.0":                               Error,
		"search example.com":                               Error,
	} {
		s := workerSaying(t, "resolv_conf=/etc/resolv.conf", "resolv="+strings.ReplaceAll(content, "\n", "\nresolv="))
		if v := decideNameServers(s)[0]; v.Severity != want || want != OK && !strings.Contains(v.Fix, "resolvConf") {
			t.Errorf("%q: %+v", content, v)
		}
		s.facts.Journal = s.cluster.Metadata.Name
		if v := decideNameServers(s)[0]; v.Severity == Error {
			t.Errorf("%q blocks a running cluster", content)
		}
	}
}

func TestModulesOfNetworkPolicies(t *testing.T) {
	if !strings.Contains(shell.Text("hostfacts/facts.sh"), strings.Join(policyModules, " ")) {
		t.Error("the script does not look for all of them")
	}
	s := workerSaying(t, "modules_known=1", "module="+strings.Join(policyModules[1:], "\nmodule="))
	if v := decideNetworkPolicy(s)[0]; v.Severity != Error || v.Seen != "the kernel lacks ip_set" {
		t.Errorf("%+v", v)
	}
	if s.opt.NetworkPolicy = false; decideNetworkPolicy(s) != nil {
		t.Error("they are wanted although policies are ignored")
	}
}

func TestPodObstacles(t *testing.T) {
	for fact, want := range map[string]string{
		"firewall=firewalld":                     "w-1: firewalld is active",
		"cni=/etc/cni/net.d/05-cilium.conflist":  "w-1: /etc/cni/net.d/05-cilium.conflist comes before flannel's file",
		"sysctl_net/ipv4/ip_forward=0":           "w-1: the host forwards no packets",
		"cni=/etc/cni/net.d/10-flannel.conflist": "",
		"cni=/etc/cni/net.d/87-podman.conflist":  "",
	} {
		if got, _, _ := strings.Cut(strings.Join(podObstacles(workerSaying(t, fact)), "\n"), ";"); got != want {
			t.Errorf("%s: %q, want %q", fact, got, want)
		}
	}
}

func TestCiliumsProxyNeedsItsModules(t *testing.T) {
	cilium := inventory.CNI{Plugin: inventory.CNICilium}
	withoutProxy := inventory.CNI{Plugin: inventory.CNICilium, Cilium: inventory.Cilium{Values: map[string]any{"l7Proxy": false}}}
	for name, row := range map[string]struct {
		cni                   inventory.CNI
		known, tproxy, warned bool
	}{
		"one is missing":          {cilium, true, false, true},
		"all are there":           {cilium, true, true, false},
		"a container cannot tell": {cilium, false, false, false},
		"the proxy is off":        {withoutProxy, true, false, false},
		"flannel has no proxy":    {inventory.CNI{Plugin: inventory.CNIFlannel}, true, false, false},
	} {
		s := checkedHost{cluster: &inventory.Cluster{}}
		s.cluster.Spec.Network.CNI, s.facts.ModulesKnown = row.cni, row.known
		s.facts.OS = distribution.Identify([]byte("ID=debian\nVERSION_ID=12\n"))
		s.facts.Modules = map[string]bool{"xt_TPROXY": row.tproxy, "xt_CT": true, "xt_mark": true, "xt_socket": true}
		if got := fmt.Sprint(missingProxyModules(s)); strings.Contains(got, "the kernel lacks xt_TPROXY ") != row.warned {
			t.Errorf("%s: %s", name, got)
		}
	}
}
