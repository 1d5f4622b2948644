//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/fidelity"
	"github.com/ha-install/ha-install/test/lab"
)

// shortLifetime makes a renewal due every two minutes, a minute before the expiry.
const shortLifetime = 3 * time.Minute

// renewingThemselves leaves a cluster alone whose only setting is a lifetime of minutes.
func renewingThemselves(t *testing.T) {
	plain, yearly := writeInventory(t, nil, nil), writeInventory(t, nil, renewingByDefault)
	short := writeInventory(t, nil, func(d document) {
		renewingByDefault(d)
		section(section(d.spec(), "kubeadm"), "clusterConfiguration")["certificateValidityPeriod"] = shortLifetime.String()
	})
	awaitFaultless(t, plain, 3*time.Minute)
	kubeconfig := kubeconfigOf(t, plain)
	fidelity.Check(t.Context(), sceneOn(t, plain, "cp-2"), fidelity.Renewal())
	forget(t, "cp-2")
	awaitFaultless(t, plain, time.Minute)
	t.Cleanup(func() {
		if t.Failed() {
			said, _ := askHosts(masters, "journalctl --unit hainstall-renew.service --quiet --no-pager --lines 25; cat /var/lib/ha-install/renewal-state.json")
			t.Log(said)
		}
	})
	ha(t, "apply", yearly).want(t, 0)
	renewalFailureShows(t, yearly)
	applyBesideTimers(t, short) // it restarts the masters with short certificates
	threeLifetimesAlone(t, kubeconfig)
	aMasterMissesItsRenewal(t, kubeconfig)
	endShortCertificates(t, yearly, plain)
}

// aMasterMissesItsRenewal keeps a master off until its certificates have expired, while the others renew twice.
func aMasterMissesItsRenewal(t *testing.T, kubeconfig string) {
	awaitRenewals(t, masters[2:], time.Now(), 1, shortLifetime) // so that it does not die in its turn
	servers := onEach(t, masters[:2], serverPIDs)
	expire(t, "cp-3", "kubelet", time.Now().Add(time.Minute))
	shell(t, "cp-3", "sync")
	power(t, "cp-3", false)
	off := time.Now()
	awaitStatus(t, "the balancers to drop cp-3", func(s status) bool {
		return s.Quorum.Leader != "" && s.Quorum.Leader != "cp-3" && time.Since(off) > 20*time.Second
	})
	ps := startProbes(t, kubeconfig, asTheyAre, fewWrites)
	awaitRenewals(t, masters[:2], off, 2, 2*shortLifetime)
	time.Sleep(shortLifetime - time.Since(off))
	ps.unnoticed(t, "two renewals with a master off")
	controllersWork(t)
	wantSameServers(t, servers)
	wantOneAtATime(t, masters[:2], off)

	power(t, "cp-3", true)
	on := time.Now()
	const kubectl = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 3s "
	awaitWithin(t, "cp-3 to serve again", 2*time.Minute, "cp-3", kubectl+"--server https://"+addressOf(t, "cp-3")+":6443 get --raw /readyz")
	t.Logf("cp-3 came back with expired certificates, and served after %s", time.Since(on).Round(time.Second))
	awaitWithin(t, "the pods of cp-3", 3*time.Minute, "cp-3",
		kubectl+"wait --timeout 0 --for condition=Ready --namespace kube-system pods --field-selector spec.nodeName=cp-3")
}

func wantSameServers(t *testing.T, before map[string]string) {
	t.Helper()
	if now := onEach(t, slices.Collect(maps.Keys(before)), serverPIDs); !maps.Equal(now, before) {
		t.Errorf("etcd or an API server has restarted: %q, before %q", now, before)
	}
}

// suitesThatBreakWhatTimersRepair let certificates expire, fill etcd or a disk, or count the timers. All others have the default.
var suitesThatBreakWhatTimersRepair = []string{
	"causes", "decay", "declaration", "failures", "keys", "lived-in", "restarts", "sick", "walks", "weight", "weight-planned", "years",
}

// turnRenewalOff keeps the masters' timers from repairing the certificates and alarms that tests break on purpose.
// renewingByDefault undoes it.
func turnRenewalOff(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), "\nspec:\n") {
		t.Fatalf("%s has no spec: %v", path, err)
	}
	off := strings.Replace(string(text), "\nspec:\n", "\nspec:\n  certificates: {autoRenew: false}\n", 1)
	if err := os.WriteFile(path, []byte(off), 0o644); err != nil {
		t.Fatal(err)
	}
}

func renewingByDefault(d document) { delete(d.spec(), "certificates") }

// threeLifetimesAlone begins with short certificates, so a process that did not read its files again would fail.
func threeLifetimesAlone(t *testing.T, kubeconfig string) {
	began, servers := time.Now(), onEach(t, masters, serverPIDs)
	nodes := strings.Fields(kubectl(t, "get", "nodes", "-o", "jsonpath={.items[*].metadata.name}"))
	ends := func(file string) string { return "openssl x509 -noout -enddate -in " + file }
	onEach(t, nodes, `[ "$(`+ends("/var/lib/kubelet/pki/kubelet.crt")+`)" = "$(`+ends("/etc/kubernetes/pki/ca.crt")+`)" ]`)

	onEach(t, masters, fmt.Sprintf("! openssl x509 -noout -checkend %.0f -in /etc/kubernetes/pki/apiserver.crt", 2*shortLifetime.Seconds()))
	ps := startProbes(t, kubeconfig, asTheyAre, fewWrites)
	for range 3 {
		time.Sleep(shortLifetime) // the API servers close their idle connections to the kubelets meanwhile
		for _, node := range nodes {
			pod := kubectl(t, "-n", "kube-system", "get", "pods", "-l", "k8s-app=kube-proxy", "--field-selector", "spec.nodeName="+node, "-o", "name")
			kubectl(t, "-n", "kube-system", "logs", "--tail=1", strings.TrimSpace(pod))
		}
	}
	ps.unnoticed(t, "three lifetimes")
	controllersWork(t)
	awaitRenewals(t, masters, began, 3, time.Second)
	wantSameServers(t, servers)
	wantOneAtATime(t, masters, began)
}

func section(parent map[string]any, key string) map[string]any {
	if parent[key] == nil {
		parent[key] = map[string]any{}
	}
	return parent[key].(map[string]any)
}

const serverPIDs = `grep -lxE 'etcd|kube-apiserver' /proc/[0-9]*/comm 2>/dev/null; exit 0`

func awaitWithin(t *testing.T, what string, limit time.Duration, host, script string) {
	t.Helper()
	err := lab.Await(t.Context(), what, limit, func(ctx context.Context) error {
		_, err := theLab.Exec(ctx, host, "sh", "-c", script)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// renewalFailureShows takes a CA's key away, a year before anything expires.
func renewalFailureShows(t *testing.T, path string) {
	const key, state = "/etc/kubernetes/pki/front-proxy-ca.key", "/var/lib/ha-install/renewal-state.json"
	shell(t, "cp-2", "mv "+key+" "+key+".away")
	defer shell(t, "cp-2", "mv "+key+".away "+key+" && systemctl start "+templates.RenewalService)
	awaitOnHost(t, "cp-2", "the timer to fail", "systemctl start "+templates.RenewalService+"; grep -q front-proxy-ca.key "+state)
	if _, r := statusOf(t, path); !strings.Contains(r.stdout, "cp-2: automatic renewal of certificates: cannot sign") {
		t.Errorf("status:\n%s", r.tail())
	}
	r := ha(t, "status", "-o", "prometheus", "--timeout", "15s", path)
	for host, value := range map[string]string{"cp-1": "1", "cp-2": "0"} {
		if want := `ha_install_certificate_renewal_ok{cluster="` + clusterName + `",host="` + host + `"} ` + value; !strings.Contains(r.stdout, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

// renewalSpan is one run of a timer under the lock, from its journal.
type renewalSpan struct {
	host       string
	begin, end time.Time
}

// renewalsOn returns a master's renewals that have finished since a time, oldest first.
func renewalsOn(t *testing.T, host string, since time.Time) (all []renewalSpan) {
	t.Helper()
	var begin time.Time
	for line := range strings.Lines(shell(t, host, "cat $(find /var/lib/ha-install/journal -type f | xargs grep -l 'certs turn' | sort) </dev/null")) {
		var e session.Entry
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			continue // it is being written
		}
		switch {
		case e.Begin != nil:
			begin = e.Time
		case e.Time.Before(since):
		case e.End != nil && e.End.Result != session.ResultDone:
			t.Fatalf("%s: a renewal ended with %+v", host, e.End)
		case e.End != nil:
			all = append(all, renewalSpan{host, begin, e.Time})
		}
	}
	return all
}

func awaitRenewals(t *testing.T, hosts []string, since time.Time, n int, limit time.Duration) {
	t.Helper()
	deadline := time.Now().Add(limit)
	for _, host := range hosts {
		for len(renewalsOn(t, host, since)) < n {
			if time.Now().After(deadline) {
				t.Fatalf("%s has not renewed %d times", host, n)
			}
			time.Sleep(2 * time.Second)
		}
	}
}

func wantOneAtATime(t *testing.T, hosts []string, since time.Time) {
	t.Helper()
	var all []renewalSpan
	for _, host := range hosts {
		all = append(all, renewalsOn(t, host, since)...)
	}
	slices.SortFunc(all, func(a, b renewalSpan) int { return a.begin.Compare(b.begin) })
	for i, s := range all {
		t.Logf("%s renewed at %s, in %s", s.host, s.begin.Format(time.TimeOnly), s.end.Sub(s.begin).Round(100*time.Millisecond))
		if i > 0 && s.begin.Before(all[i-1].end) {
			t.Errorf("%s began before %s had finished", s.host, all[i-1].host)
		}
	}
}

// controllersWork needs a controller manager and a scheduler whose certificates the API accepts.
func controllersWork(t *testing.T) {
	for _, lease := range []string{"kube-controller-manager", "kube-scheduler"} {
		renewed := "kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system get lease " + lease + " -o 'jsonpath={.spec.renewTime}'"
		awaitOnHost(t, "cp-1", lease+" to renew its lease", `now=$(`+renewed+`) && [ "$now" != '`+strings.TrimSpace(shell(t, "cp-1", renewed))+`' ]`)
	}
}

// endShortCertificates rolls certificates for a year out, and then removes the timers. The timers wait for that
// rollout's lock, which a slow machine holds for longer than a short lifetime. So they issue longer ones first.
func endShortCertificates(t *testing.T, yearly, plain string) {
	const longer = 15 * time.Minute
	onEach(t, masters, fmt.Sprintf(`sed -i '/lifetimeNanoseconds/s/[0-9][0-9]*/%d/' %s`, longer, templates.RenewalConfigPath))
	for _, host := range masters {
		awaitWithin(t, host+" to renew", shortLifetime, host, "openssl x509 -noout -checkend 600 -in /etc/kubernetes/pki/apiserver.crt")
	}
	applyBesideTimers(t, yearly)
	onEach(t, masters, "systemctl start hainstall-renew.service && openssl x509 -noout -checkend 31000000 -in /etc/kubernetes/pki/apiserver.crt")
	awaitFaultless(t, yearly, 2*time.Minute)
	if _, r := statusOf(t, yearly); strings.Contains(r.stdout, "automatic renewal") {
		t.Errorf("status:\n%s", r.tail())
	}
	for _, c := range certificatesOf(t, yearly, 0) {
		if c.Restart != "" || c.Served != nil && !c.Served.Same {
			t.Errorf("%s: %s: restart %q, served %+v", c.host, c.File, c.Restart, c.Served)
		}
	}
	applyBesideTimers(t, plain)
	for host, left := range onEach(t, masters, "ls -d /etc/systemd/system/hainstall-renew.* /etc/ha-install/renewal.json /var/lib/ha-install/ballast 2>/dev/null; systemctl is-active hainstall-renew.timer; exit 0") {
		if strings.TrimSpace(left) != "inactive" {
			t.Errorf("%s: left %q", host, left)
		}
	}
}

// applyBesideTimers repeats an apply that finds a master locked by its timer.
func applyBesideTimers(t *testing.T, path string) {
	t.Helper()
	r := ha(t, "apply", path)
	for deadline := time.Now().Add(time.Minute); strings.Contains(r.stderr, "is held by timer@") && time.Now().Before(deadline); r = ha(t, "apply", path) {
		time.Sleep(2 * time.Second)
	}
	r.want(t, 0)
}
