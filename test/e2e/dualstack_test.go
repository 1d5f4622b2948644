//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

func ipv6Of(name string) string {
	h, _ := theLab.Host(name)
	return h.IPv6Address()
}

// dualStack edits an inventory of the lab. Only a host that has a firewall notices the mode manage.
func dualStack(d document) {
	d.spec()["firewall"] = "manage"
	d.network()["ipv6"] = map[string]string{"podCIDR": lab.IPv6Pods, "serviceCIDR": lab.IPv6Services}
	for _, entry := range d.spec()["hosts"].([]any) {
		if h := entry.(map[string]any); h["role"] != "load-balancer" {
			h["ipv6Address"] = ipv6Of(h["name"].(string))
		}
	}
}

func addIPv6(t *testing.T, hosts ...string) {
	t.Helper()
	if err := theLab.AddIPv6(t.Context(), hosts...); err != nil {
		t.Fatal(err)
	}
}

func bareWithIPv6(t *testing.T) {
	t.Helper()
	undisturbed.state = nil
	recreate(t, baseHosts...)
	addIPv6(t, baseNodes...)
}

func installDualStack(t *testing.T, path string) {
	t.Helper()
	r := ha(t, "apply", "-o", "json", path)
	r.want(t, 0)
	wantDataPathProven(t, r)
	t.Logf("bare hosts to a verified dual-stack cluster: %s", r.took.Round(100*time.Millisecond))
}

// needDualStack returns the inventory of a healthy dual-stack cluster, which it makes if the lab has none.
func needDualStack(t *testing.T) string {
	t.Helper()
	path := writeInventory(t, nil, dualStack)
	if _, err := theLab.Exec(t.Context(), "w-1", "grep", "-q", ipv6Of("w-1"), "/var/lib/kubelet/kubeadm-flags.env"); err != nil {
		bareWithIPv6(t)
		installDualStack(t, path)
	}
	awaitFaultless(t, path, 3*time.Minute)
	return path
}

// wantTunnelEnds checks that each Node, and its flannel, has the inventory's address and not the host's other one.
func wantTunnelEnds(t *testing.T, nodes ...string) {
	t.Helper()
	for node, link := range onEach(t, nodes, "ip -details link show flannel-v6.1") {
		if !strings.Contains(link, " local "+ipv6Of(node)+" ") {
			t.Errorf("%s does not tunnel from %s:\n%s", node, ipv6Of(node), link)
		}
		if got := kubectl(t, "get", "node", node, "-o", `jsonpath={.status.addresses[?(@.type=="InternalIP")].address}`); !strings.HasSuffix(got, " "+ipv6Of(node)) {
			t.Errorf("the Node %s has the addresses %s", node, got)
		}
	}
}

// advertiseRouter sends one router advertisement, valid for an hour, to the link-local address in its argument.
const advertiseRouter = `use Socket qw(:DEFAULT inet_pton);
socket my $s, PF_INET6, SOCK_RAW, 58 or die $!;
setsockopt $s, 41, 16, 255 or die $!; # the hop limit
send $s, pack("CCn CCn NN", 134, 0, 0, 64, 0, 3600, 0, 0), 0, pack_sockaddr_in6(0, inet_pton(AF_INET6, shift), 0 + qx(cat /sys/class/net/eth0/ifindex)) or die $!`

const advertisedRoute = "ip -6 route show default proto ra"

// dualStackInstall gives the worker a default route from a router advertisement, which forwarding would delete.
func dualStackInstall(t *testing.T) {
	bareWithIPv6(t)
	shell(t, "lb-1", "echo 1 >/proc/sys/net/ipv6/conf/eth0/forwarding") // or its next answer to w-1 would deny that it is a router
	own := shell(t, "w-1", `ip -6 -o address show dev eth0 scope link | sed -E 's|.*inet6 ([^/]*)/.*|\1|'`)
	if err := lab.Await(t.Context(), "w-1 to learn its route", 20*time.Second, func(ctx context.Context) error {
		if _, err := theLab.Exec(ctx, "lb-1", "perl", "-e", advertiseRouter, own); err != nil {
			return err
		}
		_, err := theLab.Exec(ctx, "w-1", "sh", "-c", advertisedRoute+" | grep via")
		return err
	}); err != nil {
		t.Error(err)
	}
	path := writeInventory(t, nil, dualStack)
	t.Run("preflight", func(t *testing.T) {
		breakOn(t, "cp-2", "ip route add unreachable "+ipv6Of("cp-1"), "ip route delete unreachable "+ipv6Of("cp-1"))
		breakOn(t, "cp-3", "ip address delete "+ipv6Of("cp-3")+"/64 dev eth0", "systemctl restart ha-lab-ipv6")
		r := ha(t, "preflight", path)
		if wantSaid(t, r, "over IPv6, UDP port 8472 does not reach cp-1", ipv6Of("cp-3")+" is on no interface"); r.code == 0 || strings.Contains(r.stdout, "reach w-1") {
			t.Errorf("exit %d\n%s", r.code, r.stdout)
		}
	})
	installDualStack(t, path)
	awaitFaultless(t, path, time.Minute)
	wantTunnelEnds(t, baseNodes...)
	if shell(t, "w-1", advertisedRoute) == "" {
		t.Error("w-1 has lost its default route")
	}
	if got := shell(t, "w-1", "cat /sys/class/net/cni0/mtu /sys/class/net/flannel-v6.1/mtu | xargs"); got != "1430 1430" {
		t.Errorf("the pods and the tunnel have the MTUs %s, want 1430", got)
	}
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("one more apply changed %d steps", n)
	}
	for _, verb := range []string{"plan", "apply"} {
		r := ha(t, verb, writeInventory(t, nil, nil))
		if wantSaid(t, r, "spec.network.ipv6.podCIDR: the cluster has "+lab.IPv6Pods+", the inventory wants none"); r.code == 0 {
			t.Errorf("%s without IPv6 succeeded", verb)
		}
	}
}

const dualStackService = `apiVersion: v1
kind: Service
metadata: {name: server, namespace: default}
spec: {ipFamilyPolicy: RequireDualStack, selector: {name: server}, ports: [{port: 8080}]}
`

func dualStackPolicies(t *testing.T) {
	needDualStack(t)
	policiesInBothFamilies(t)
}

// policiesInBothFamilies asks a pod and its Service in each family, without a policy and under one.
func policiesInBothFamilies(t *testing.T) {
	startPolicyPods(t)
	applyManifest(t, "dual-stack", dualStackService)
	t.Cleanup(func() { kubectl(t, "delete", "service", "server") })
	addresses := strings.Fields(kubectl(t, "get", "pod/server", "service/server", "-o", "jsonpath={.items[*].status.podIPs[*].ip} {.items[*].spec.clusterIPs[*]}"))
	if len(addresses) != 4 {
		t.Fatalf("the pod and its Service have the addresses %q, want two each", addresses)
	}
	admitted := func(clients string) {
		for _, address := range addresses {
			awaitAdmitted(t, "http://"+net.JoinHostPort(address, "8080"), clients)
		}
	}
	admitted("near far")
	if got := kubectl(t, "exec", "far", "--", "nslookup", "-type=aaaa", "server.default.svc.cluster.local"); !strings.Contains(got, addresses[3]) {
		t.Errorf("the AAAA record is not %s:\n%s", addresses[3], got)
	}
	for _, client := range []string{"near", "far"} {
		admit(t, client)
		admitted(client)
	}
}

// dualStackStatus breaks the tunnel for IPv6 alone.
func dualStackStatus(t *testing.T) {
	path := needDualStack(t)
	t.Run("cut", func(t *testing.T) {
		const rule = " PREROUTING -t raw -p udp --dport 8472 -j DROP"
		breakOn(t, "w-1", "ip6tables -I"+rule, "ip6tables -D"+rule)
		r := ha(t, "status", "--timeout", "15s", path)
		if wantSaid(t, r, "w-1: does not reach the pods on cp-1, cp-2, cp-3 over IPv6"); r.code == 0 {
			t.Error("status passed")
		}
	})
	awaitFaultless(t, path, time.Minute)
}

// dualStackDrill lets the master that is cut off call the other masters' kubelets over IPv6.
func dualStackDrill(t *testing.T) {
	path := needDualStack(t)
	calls := fmt.Sprintf(`for to in %s %s %s; do socat -u /dev/null "TCP6:[$to]:10250,connect-timeout=1" 2>/dev/null && printf +; done; echo .`, ipv6Of("cp-1"), ipv6Of("cp-2"), ipv6Of("cp-3"))
	const isCut = "[ -d /run/ha-install-drill ] && iptables -t mangle -C FORWARD -j HA-INSTALL-DRILL 2>/dev/null"
	ctx, stop := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	seen := map[string]bool{}
	watching.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(3 * time.Second) {
			answers, _ := askHosts(masters, isCut+" && sleep 1 && said=$("+calls+") && "+isCut+` && echo "$said"; exit 0`) // the next round asks again
			for _, answer := range answers {
				seen[answer] = true
			}
		}
	})
	r := runDrill(t, "--scenario", "partition", path)
	stop()
	watching.Wait()
	played(t, r)
	if delete(seen, ""); len(seen) != 1 || !seen["+."] {
		t.Errorf("while it was cut off, the master reached %v, want only itself", seen)
	}
	for master, after := range onEach(t, masters, "ip6tables -t mangle -S | grep DRILL; "+calls) {
		if after != "+++." {
			t.Errorf("%s after the drill: %s", master, after)
		}
	}
}

// dualStackRestore restores a backup that lacks the worker's Node, so that it registers again and gets other subnets.
func dualStackRestore(t *testing.T) {
	path, store := needDualStack(t), t.TempDir()
	kubectl(t, "delete", "node", "w-1")
	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path))
	ha(t, "restore", "--confirm", clusterName, "--from", made.Path, "--backup-directory", store, path).want(t, 0)
	awaitFaultless(t, path, 2*time.Minute)
	wantTunnelEnds(t, baseNodes...)
}

// dualStackReplace replaces a master that has lost its disk.
func dualStackReplace(t *testing.T) {
	path := needDualStack(t)
	bareAgain(t, "cp-3")
	addIPv6(t, "cp-3")
	ha(t, "replace", "--confirm", "cp-3", "--backup-directory", t.TempDir(), path, "cp-3").want(t, 0)
	awaitFaultless(t, path, 2*time.Minute)
	wantTunnelEnds(t, baseNodes...)
}

func dualStackBehindFirewalls(t *testing.T) {
	bareWithIPv6(t)
	installOn(t, map[string]string{"cp-1": "firewalld netbase", "cp-2": "ufw", "cp-3": "nftables"})
	for host, script := range map[string]string{"cp-1": closedByFirewalld, "cp-2": closedByUfw, "cp-3": closedByNft} {
		shell(t, host, script)
	}
	path := writeInventory(t, nil, dualStack)
	installDualStack(t, path)
	awaitFaultless(t, path, time.Minute)
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("one more apply changed %d steps", n)
	}
}

func dualStackUpgrade(t *testing.T) {
	bareWithIPv6(t)
	installDualStack(t, writeInventoryOf(t, lab.OlderVersion, nil, dualStack))
	path := writeInventory(t, nil, dualStack)
	ha(t, "upgrade", "--yes", "--backup-directory", t.TempDir(), path).want(t, 0)
	awaitFaultless(t, path, 2*time.Minute)
	wantTunnelEnds(t, baseNodes...)
}

// dualStackReset leaves bare hosts without IPv6 addresses.
func dualStackReset(t *testing.T) { resetWithIPv6(t, needDualStack(t)) }

func resetWithIPv6(t *testing.T, path string) {
	ha(t, "reset", "--no-backup", "--confirm", clusterName, path).want(t, 0)
	left := "ip6tables-save | grep -e KUBE- -e FLANNEL; ip -o address show to " + lab.IPv6Pods + "; ip -6 route show root " + lab.IPv6Pods
	for host, left := range onEach(t, baseNodes, left) {
		if left != "" {
			t.Errorf("%s: left after reset:\n%s", host, left)
		}
	}
	recreate(t, baseHosts...)
}
