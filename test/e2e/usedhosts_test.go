//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/test/lab"
)

// inNetworkOf runs one of this machine's programs in a host's network, which a bare host may lack.
func inNetworkOf(t *testing.T, host string, argv ...string) {
	t.Helper()
	pid, err := theLab.PID(context.Background(), host)
	if err == nil {
		_, err = lab.Run(context.Background(), append([]string{"nsenter", "--net", "--target", pid}, argv...)...)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func dropOn(t *testing.T, host string, match ...string) {
	t.Helper()
	rule := append(match, "-j", "DROP")
	inNetworkOf(t, host, append([]string{"iptables", "-I", "INPUT"}, rule...)...)
	t.Cleanup(func() { inNetworkOf(t, host, append([]string{"iptables", "-D", "INPUT"}, rule...)...) })
}

// refuseLossyNetwork makes three faults that no TCP handshake shows. The lab's bridge carries 1500 bytes.
func refuseLossyNetwork(t *testing.T) {
	for _, host := range []string{"cp-2", "cp-3"} {
		breakOn(t, host, "ip link set eth0 mtu 9000", "ip link set eth0 mtu 1500")
	}
	dropOn(t, "w-1", "-p", "udp", "--dport", "8472")
	dropOn(t, "cp-1", "-s", theLab.VIP)
	r := refused(t, writeInventory(t, nil, nil), 4, "packets of 9000 bytes do not reach cp-3", "UDP port 8472 does not reach w-1", "NSX",
		"packets from the VIP "+theLab.VIP+" do not reach cp-1")
	if strings.Contains(r.stderr, "8472 does not reach cp-") || strings.Contains(r.stderr, "packets of 1500") {
		t.Errorf("a sound link is blamed:\n%s", r.stderr)
	}
}

func refuseWhatARebootBreaks(t *testing.T) {
	breakOn(t, "w-1", "echo '/swap.img none swap sw 0 0' >>/etc/fstab", "sed -i /swap.img/d /etc/fstab")
	breakOn(t, "cp-1", "echo 'net.ipv4.ip_forward = 0' >/etc/sysctl.d/99-cis.conf", "rm /etc/sysctl.d/99-cis.conf")
	strict := writeInventory(t, nil, func(d document) {
		d.spec()["kubeadm"].(map[string]any)["kubeletConfiguration"].(map[string]any)["failSwapOn"] = true
	})
	refused(t, strict, 4, "w-1: Swap: ", "remove it from /etc/fstab", "99-cis.conf sets net.ipv4.ip_forward to 0")
}

// downloadFor fetches the packages that a host lacks from this machine's apt sources, into dir.
func downloadFor(t *testing.T, host, dir string, packages ...string) {
	t.Helper()
	status := filepath.Join(t.TempDir(), "status") // a copy, because apt would resolve /proc/PID/root to this machine's
	if err := errors.Join(os.MkdirAll(filepath.Join(dir, "partial"), 0o755), os.WriteFile(status, []byte(onHost(t, host, "cat", "/var/lib/dpkg/status")+"\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	argv := []string{"apt-get", "install", "--yes", "--download-only", "--no-install-recommends", "-o", "Debug::NoLocking=1", "-o", "APT::Sandbox::User=root",
		"-o", "Dir::Cache::archives=" + dir, "-o", "Dir::State::status=" + status}
	if _, err := lab.Run(t.Context(), append(argv, packages...)...); err != nil {
		t.Fatal(err)
	}
}

// installOn gives hosts Debian's packages, by host, as their administrator would have.
func installOn(t *testing.T, packages map[string]string) {
	t.Helper()
	for host, names := range packages {
		dir := t.TempDir()
		downloadFor(t, host, dir, strings.Fields(names)...)
		if err := os.CopyFS(filepath.Join(rootOf(t, host), "var/tmp/debs"), os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
	}
	var all errgroup.Group
	for host := range packages {
		all.Go(func() error {
			_, err := theLab.Exec(t.Context(), host, "sh", "-c", "DEBIAN_FRONTEND=noninteractive apt-get install -qq -o Dpkg::Options::=--force-unsafe-io /var/tmp/debs/*.deb")
			return err
		})
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
}

const (
	sudoPassword = `tw0 w"rds'`
	closedByNft  = `cat >/etc/nftables.conf <<END
flush ruleset
table inet filter {
	chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iif lo accept; tcp dport 22 accept; }
	chain forward { type filter hook forward priority 0; policy drop; }
}
END
systemctl enable nftables && systemctl restart nftables`
	closedByUfw       = "ufw allow 22/tcp && ufw --force enable"
	closedByFirewalld = "sed -i s/^IPv6_rpfilter=.*/IPv6_rpfilter=no/ /etc/firewalld/firewalld.conf && systemctl restart firewalld && firewall-cmd --state"
	usedBefore        = `mkdir -p /etc/cni/net.d && echo '{"cniVersion":"0.3.1","name":"cilium","plugins":[{"type":"cilium-cni"}]}' >/etc/cni/net.d/05-cilium.conflist &&
ip link add cni0 type bridge && ip address add 10.99.0.1/24 dev cni0 && echo 'net.ipv4.tcp_syncookies = yes' >/etc/sysctl.d/50-theirs.conf`
)

// borrowHosts gives a part bare hosts, and the next part too. After a failure they stay as they are.
func borrowHosts(t *testing.T) {
	recreate(t, baseHosts...)
	t.Cleanup(func() {
		if !t.Failed() {
			recreate(t, baseHosts...)
		}
	})
}

// usedSite edits an inventory for usedHosts.
func usedSite(edits ...func(document)) func(document) {
	return func(d document) {
		d.spec()["firewall"] = "manage"
		d.network()["cni"] = map[string]any{"port": 8473}
		for _, edit := range append([]func(document){withIngress}, edits...) {
			edit(d)
		}
	}
}

// usedHosts installs on hosts with closed firewalls, leftovers and a sudo that wants a password.
func usedHosts(t *testing.T) {
	borrowHosts(t)
	installOn(t, map[string]string{"lb-1": "firewalld netbase", "cp-1": "firewalld netbase", "cp-2": "ufw", "lb-2": "nftables", "cp-3": "nftables", "w-1": "ufw"})
	for host, script := range map[string]string{"lb-1": closedByFirewalld, "cp-1": closedByFirewalld, "cp-2": closedByUfw, "w-1": closedByUfw, "lb-2": closedByNft, "cp-3": closedByNft} {
		shell(t, host, script)
	}
	shell(t, "w-1", usedBefore)
	for _, host := range []string{"cp-1", "lb-2", "w-1"} {
		onHost(t, host, "sh", "-c", `echo "vagrant:$0" | chpasswd && echo 'vagrant ALL=(ALL) ALL' >`+sudoers, sudoPassword)
	}
	t.Setenv(sshconn.EnvSudoPassword, "wrong")
	ha(t, "apply", writeInventory(t, nil, nil)).want(t, 5, "sudo refused the password", "not tried again")
	t.Setenv(sshconn.EnvSudoPassword, sudoPassword)
	wantSaid(t, ha(t, "preflight", writeInventory(t, nil, nil)), "--zone=trusted", "ufw route allow", "top of chain", "05-cilium.conflist", "cni0")

	path := writeInventory(t, nil, usedSite())
	r := ha(t, "apply", path)
	r.want(t, 0)
	wantSaid(t, r, "05-cilium.conflist is kept as", "ignored mistakes in other sysctl files")
	wantWhole(t, path, masters, "w-1")
	shell(t, "w-1", "ip -d link show flannel.1 | grep 'dstport 8473'")
	for _, row := range []struct {
		name string
		run  func(*testing.T, string)
	}{
		{"the password is typed once, and left nowhere", typedPassword},
		{"the rules survive a restart of the firewalls", restartedFirewalls},
		{"etcd is open only to the masters", etcdOpenOnlyToMasters},
		{"an ingress stays up", ingressStaysUp},
		{"a proxy and a mirror with logins", pullsThroughProxy},
		{"a renamed host keeps its Node", renamedHost},
		{"a master gets a new address", movedMaster},
	} {
		t.Run(row.name, func(t *testing.T) { row.run(t, path) })
	}
}

func typedPassword(t *testing.T, path string) {
	t.Setenv(sshconn.EnvSudoPassword, "")
	archive := filepath.Join(t.TempDir(), "report.tar.gz")
	x := atTerminal(t, "debug", "-K", path, "--file", archive)
	x.await(t, "sudo password: ")
	time.Sleep(100 * time.Millisecond) // the echo goes off after the prompt
	x.types(t, sudoPassword+"\n")
	x.end(t, 0)
	report, err := lab.Run(t.Context(), "tar", "-xzOf", archive)
	if err != nil || bytes.Count(report, []byte("== uname -a")) != len(baseHosts) || !bytes.Contains(report, []byte(`"state": "PASS"`)) {
		t.Errorf("the report lacks a host or the status: %v\n%.2000s", err, report)
	}
	wantNoSecret(t, "the report", string(report), (&watcher{}).secretsOf(t, masters))
	logged := onHost(t, "cp-1", "sh", "-c", `{ journalctl; grep -rsh . /var/lib/ha-install/steps /var/lib/ha-install/journal; } | grep -cF "$0"; exit 0`, sudoPassword[:5])
	if logged != "0" || strings.Contains(x.shown()+string(report), sudoPassword) {
		t.Errorf("the password is on the screen, in the report, or in %s lines of cp-1's logs", logged)
	}
}

func restartedFirewalls(t *testing.T, path string) {
	shell(t, "lb-1", "firewall-cmd --reload")
	shell(t, "lb-2", "systemctl restart nftables")
	shell(t, "cp-2", "ufw reload")
	awaitFaultless(t, path, 2*time.Minute)
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("apply changed %d steps", n)
	}
}

func etcdOpenOnlyToMasters(t *testing.T, _ string) {
	for _, master := range masters {
		try := "timeout 2 bash -c '</dev/tcp/" + addressOf(t, master) + "/2380' 2>/dev/null && echo open || echo closed"
		if got := strings.TrimSpace(shell(t, "w-1", try)); got != "closed" {
			t.Errorf("etcd's port on %s is %s to a worker", master, got)
		}
	}
}

func renamedHost(t *testing.T, path string) {
	breakOn(t, "w-1", "hostname web7 && echo 127.0.1.1 web7 >>/etc/hosts && systemctl restart kubelet", "hostname w-1")
	renewed := func() string {
		return kubectl(t, "-n", "kube-node-lease", "get", "lease", "w-1", "-o", "jsonpath={.spec.renewTime}")
	}
	before := renewed()
	if err := lab.Await(t.Context(), "the kubelet to renew its lease", 40*time.Second, func(context.Context) error {
		if renewed() == before {
			return errors.New("not renewed")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	awaitFaultless(t, path, time.Minute)
}

// movedMaster changes cp-3's address as DHCP would.
func movedMaster(t *testing.T, _ string) {
	const old, now = "198.51.100.23", "198.51.100.43"
	key := strings.TrimSpace(shell(t, "cp-3", "cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub"))
	shell(t, "cp-3", fmt.Sprintf("ip address del %s/24 dev eth0; ip address add %s/24 dev eth0; ip route replace default via 198.51.100.1; systemctl restart kubelet", old, now))
	path := writeInventory(t, nil, usedSite(func(d document) {
		for _, h := range d.spec()["hosts"].([]any) {
			if host := h.(map[string]any); host["name"] == "cp-3" {
				host["address"], host["ssh"] = now, map[string]any{"hostKeys": []string{key}}
			}
		}
	}))
	awaitTheirLeader(t, "cp-3")
	s, r := statusOf(t, path)
	if wantSaid(t, r, "cp-3 has a new address", "ha-install migrate addresses "+path); s.State != "DEGRADED" {
		t.Errorf("the state is %s", s.State)
	}
	ha(t, "apply", path).want(t, 4, "it joined the cluster as "+old)
	through(t, path, "replace of cp-3 at its new address", nil, "replace", "--confirm", "cp-3", path, "cp-3")
	awaitFaultless(t, path, 2*time.Minute)
}

// pullsThroughProxy serves an image that only a node with the proxy, the CA and both logins can get.
func pullsThroughProxy(t *testing.T, plain string) {
	const login = "ops:p@ss w0rd"
	basic := "Basic " + base64.StdEncoding.EncodeToString([]byte(login))
	registry := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != basic {
			http.Error(w, "log in", http.StatusUnauthorized)
			return
		}
		theMirror.ServeHTTP(w, r)
	}))
	defer registry.Close()
	proxy := serveToHosts(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "mirror.example.com:443" || r.Header.Get("Proxy-Authorization") != basic {
			t.Errorf("the proxy was asked for %s", r.Host)
			http.Error(w, "no", http.StatusForbidden)
			return
		}
		tunnel(w, registry.Listener.Addr().String())
	}))
	dir := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: registry.Certificate().Raw})
	if err := errors.Join(os.WriteFile(dir+"/login", []byte(login+"\r\n"), 0o600), os.WriteFile(dir+"/ca", ca, 0o600)); err != nil {
		t.Fatal(err)
	}
	path := writeInventory(t, nil, usedSite(func(d document) {
		d.spec()["proxy"] = map[string]string{"http": proxy, "credentialsFile": dir + "/login"}
		d.spec()["registries"] = []map[string]string{{"name": "images.example.com", "mirror": "mirror.example.com", "caFile": dir + "/ca", "credentialsFile": dir + "/login"}}
	}))
	if r := ha(t, "plan", path); r.code != 2 || strings.Contains(r.stdout, "w0rd") || strings.Contains(r.stdout, basic) {
		t.Errorf("the plan shows a login, or nothing:\n%s", r.tail())
	}
	ha(t, "apply", path).want(t, 0)
	_, pause, _ := strings.Cut(kubectl(t, "get", "node", "w-1", "-o", "jsonpath={.status.images[*].names}"), "/pause:")
	pause, _, _ = strings.Cut(pause, `"`)
	kubectl(t, "run", "pulled", "--image=images.example.com/pause:"+pause, "--image-pull-policy=Always")
	kubectl(t, "wait", "--for=condition=Ready", "--timeout=50s", "pod/pulled")
	kubectl(t, "delete", "pod", "pulled")
	if readable := shell(t, "w-1", `su vagrant -c 'grep -rls w0rd /etc; grep -rls Basic /etc/containerd; systemctl show containerd kubelet | grep w0rd'; exit 0`); readable != "" {
		t.Errorf("others can read a login: %s", readable)
	}
	ha(t, "apply", plain).want(t, 0)
	shell(t, "w-1", `! grep -qs PROXY /proc/$(systemctl show -P MainPID containerd)/environ && ! ls /etc/containerd/certs.d/*/hosts.toml`)
}

// serveToHosts returns the URL at which the lab's hosts reach handler.
func serveToHosts(t *testing.T, handler http.Handler) string {
	t.Helper()
	bridge, err := net.Listen("tcp", "198.51.100.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: bridge, Config: &http.Server{Handler: handler}}
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

// tunnel answers a CONNECT.
func tunnel(w http.ResponseWriter, to string) {
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer server.Close()
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
	go func() { _, _ = io.Copy(server, client) }()
	_, _ = io.Copy(client, server)
}
