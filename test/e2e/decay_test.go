//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/workflow/apply"
)

const (
	leaseDir = "/var/lib/cni/networks/cbr0"
	// leakAddresses reserves all free addresses of the node for sandboxes that do not exist.
	leakAddresses = `. /run/flannel/subnet.env; cd ` + leaseDir + `
for i in $(seq 2 254); do a=${FLANNEL_SUBNET%.*}.$i; [ -e $a ] || printf '%064d\r\neth0' $i >$a; done`
	flushRules = "for t in filter nat mangle; do iptables -t $t -F; iptables -t $t -X; done"
	// Both addresses are in the lab, and refuse lookups.
	changeNameServer = `if grep -q '^nameserver 198.51.100.1$' /etc/resolv.conf; then a=11; else a=1; fi; echo "nameserver 198.51.100.$a" >/etc/resolv.conf`
	hostPort         = "18080"
)

// portPod has a host port on w-1, and a controller.
const portPod = `apiVersion: apps/v1
kind: Deployment
metadata: {name: port, namespace: default}
spec:
  selector: {matchLabels: {app: port}}
  template:
    metadata: {labels: {app: port}}
    spec:
      nodeSelector: {kubernetes.io/hostname: w-1}
      terminationGracePeriodSeconds: 0
      containers: [{name: echo, image: "` + echoImage + `", ports: [{containerPort: 8080, hostPort: ` + hostPort + `}]}]
`

func startPortPod(t *testing.T) {
	t.Helper()
	const level = "pod-security.kubernetes.io/enforce" // the default one forbids host ports
	kubectl(t, "label", "--overwrite", "namespace", "default", level+"=privileged")
	t.Cleanup(func() { kubectl(t, "label", "namespace", "default", level+"-") })
	applyManifest(t, "port", portPod)
	t.Cleanup(func() { deleteManifest(t, "port") })
	wantHostPort(t)
}

func wantHostPort(t *testing.T) {
	t.Helper()
	kubectl(t, "rollout", "status", "--timeout=55s", "deployment/port")
	address := kubectl(t, "get", "node", "w-1", "-o", `jsonpath={.status.addresses[?(@.type=="InternalIP")].address}`)
	onHost(t, "cp-1", "timeout", "10", "bash", "-c", `until : <>"/dev/tcp/$0/$1"; do sleep 1; done`, address, hostPort)
}

func wantNewPod(t *testing.T, node string) {
	t.Helper()
	applyManifest(t, "new", fmt.Sprintf(policyPod, "new", node))
	defer deleteManifest(t, "new")
	kubectl(t, "wait", "--for=condition=Ready", "--timeout=30s", "pod/new")
}

// noticedAndCured demands that the first status after a fault on w-1 says something, and that its command ends
// in PASS with a new pod there.
func noticedAndCured(t *testing.T, path, script, says string) {
	t.Helper()
	settle := 6 * time.Second // status does not judge a daemon that the last repair has only just started
	if strings.Contains(readFile(t, path), "plugin: cilium") {
		settle += 40 * time.Second
	}
	time.Sleep(settle)
	shell(t, "w-1", script)
	r := ha(t, "status", "--timeout", "15s", path)
	line := "ha-install apply " + path
	if m := firstCause.FindStringSubmatch(r.stdout); m != nil {
		line = m[3]
	} else {
		wantSaid(t, r, "; run ha-install apply")
	}
	said := regexp.MustCompile(`w-1: .*(` + says + `)`)
	if !said.MatchString(r.stdout) {
		t.Errorf("status does not say %q:\n%s", says, r.stdout)
	}
	answer := "yes"
	if strings.HasPrefix(line, "ha-install replace") {
		answer = "w-1"
	}
	runAsPrinted(t, "", line, answer)
	awaitVerdict(t, path, 30*time.Second, "PASS after the command", func(r result) bool { return passes(r) && !said.MatchString(r.stdout) })
	wantNewPod(t, "w-1")
}

// decayedNodes makes the faults that pods which already run do not show.
func decayedNodes(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitVerdict(t, path, time.Minute, "PASS before the faults", passes)
	startPortPod(t)
	t.Run("leaked addresses", func(t *testing.T) { noticedAndCured(t, path, leakAddresses, "reserved for pods that are gone") })
	t.Run("flushed rules", func(t *testing.T) {
		before := kubectl(t, "get", "pods", "-l", "app=port", "-o", "name")
		noticedAndCured(t, path, flushRules, "host ports: default/port-")
		wantHostPort(t)
		wantText(t, "the pod with the host port", kubectl(t, "get", "pods", "-l", "app=port", "-o", "name"), before)
	})
	t.Run("policies hold again by themselves", func(t *testing.T) { policiesAfterFlush(t, path) })
	t.Run("other name servers", func(t *testing.T) { noticedAndCured(t, path, changeNameServer, "its DNS pod forwards to") })
	t.Run("lost routes", func(t *testing.T) {
		noticedAndCured(t, path, "ip link set flannel.1 down; ip link set flannel.1 up", "lost the routes to the pods on cp-1, cp-2, cp-3")
	})
	t.Run("a damaged runc", func(t *testing.T) {
		const damage = `runc=$(command -v runc); rm "$runc"; printf '#!/bin/sh\nexit 1\n' >"$runc"; chmod 755 "$runc"`
		shell(t, "w-1", damage)
		applyManifest(t, "stuck", fmt.Sprintf(policyPod, "stuck", "w-1"))
		defer deleteManifest(t, "stuck")
		noticedAndCured(t, path, "sleep 16", "it starts no new pod") // until the kubelet has tried twice
		kubectl(t, "wait", "--for=condition=Ready", "--timeout=30s", "pod/stuck")
	})
	t.Run("a damaged database", func(t *testing.T) {
		const damage = `systemctl stop containerd
dd if=/dev/zero of=/var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db bs=4096 count=2 conv=notrunc 2>/dev/null
systemctl start containerd`
		uid := kubectl(t, "get", "node", "w-1", "-o", "jsonpath={.metadata.uid}")
		noticedAndCured(t, path, damage, "meta.db is damaged")
		wantHostPort(t)
		wantText(t, "the Node", kubectl(t, "get", "node", "w-1", "-o", "jsonpath={.metadata.uid}"), uid)
	})
}

func policiesAfterFlush(t *testing.T, path string) {
	url := startPolicyPods(t)
	admit(t, "near")
	awaitAdmitted(t, url, "near")
	shell(t, "w-1", flushRules+"; sleep 15; iptables -S KUBE-ROUTER-FORWARD | grep -q KUBE-POD-FW")
	awaitAdmitted(t, url, "near")
	ha(t, "apply", path).want(t, 0)
}

// liveDamages has, for each live item of the declaration, the script that takes it away and what status then says.
var liveDamages = map[string]struct{ script, says string }{
	"/run/flannel/subnet.env":           {"rm /run/flannel/subnet.env", "subnet.env is missing"},
	"/etc/cni/net.d/05-cilium.conflist": {"rm /etc/cni/net.d/05-cilium.conflist", "conflist is missing"},
	"leaked":                            {leakAddresses, "reserved for pods that are gone"},
	"unreserved":                        {"rm -r " + leaseDir, "no longer reserved"},
	"cni0":                              {"ip link delete cni0", "the bridge cni0"},
	"flannel.1":                         {"ip link set flannel.1 down", "flannel.1 is down"},
	"cilium_host":                       {"ip link set cilium_host down", "cilium_host is down|lost the routes"}, // the agent may raise it first
	"cilium_vxlan":                      {"ip link set cilium_vxlan down", "cilium_vxlan is down"},
	"other nodes":                       {deleteRoutes, "lost the routes"},
	"veth":                              {deletePortLink, "lost their network links: default/port-"},
	"lxc":                               {deletePortLink, "lost their network links: default/port-"},
	"FLANNEL-POSTRTG":                   {whileStopped("flanneld", "nat POSTROUTING FLANNEL-POSTRTG"), "flannel's rules are gone"},
	"KUBE-ROUTER-FORWARD":               {whileStopped("kube-router", "filter FORWARD KUBE-ROUTER-FORWARD"), "network policies are gone"},
	"CILIUM_POST_nat":                   {dropJump("nat POSTROUTING CILIUM_POST_nat"), "Cilium's rules are gone"},
	"KUBE-SERVICES":                     {dropJump("nat PREROUTING KUBE-SERVICES"), "kube-proxy's rules are gone"},
	"CNI-HOSTPORT-DNAT":                 {"iptables -t nat -F CNI-HOSTPORT-DNAT", "host ports: default/port-"},
	"CoreDNS":                           {changeNameServer, "its DNS pod forwards to"},
}

const deleteRoutes = `ip route | awk '/^10.244.*\/24 via .*(onlink|cilium_host)/ { print $1 }' | xargs -n 1 ip route delete`

const deletePortLink = `ip link delete "$(grep -h '"K8S_POD_NAME","port-' /var/lib/cni/results/*-eth0 | grep -oE '(veth|lxc)[0-9a-f]{8,}')"`

// dropJump deletes the rule "TABLE FROM TO".
func dropJump(rule string) string {
	return "set -- " + rule + `; iptables -t $1 -D $2 "$(iptables -t $1 -L $2 -n --line-numbers | awk -v to=$3 '$2 == to { print $1; exit }')"`
}

// whileStopped keeps a daemon from putting its rule back before status has looked.
func whileStopped(daemon, rule string) string {
	return fmt.Sprintf(`pid=$(grep -lx %s /proc/[0-9]*/comm 2>/dev/null | cut -d / -f 3); kill -STOP $pid; %s`, daemon, dropJump(rule))
}

// everyLiveItem damages in turn what the declaration has in a worker's kernel and in /run.
func everyLiveItem(t *testing.T) { everyLiveItemOf(t, writeInventory(t, nil, nil)) }

func everyLiveItemOf(t *testing.T, path string) {
	c, _, err := inventory.Parse(path, []byte(readFile(t, path)))
	if err != nil {
		t.Fatal(err)
	}
	startPortPod(t)
	for _, item := range apply.DeclaredLive(c) {
		t.Run(string(item.Kind)+" "+strings.ReplaceAll(item.Name, "/", "_"), func(t *testing.T) {
			damage, known := liveDamages[item.Name]
			if !known {
				t.Fatal("this test cannot damage that yet")
			}
			noticedAndCured(t, path, damage.script, damage.says)
			wantHostPort(t)
		})
	}
}

// churn has pods on w-1 that end at once and are replaced, and others that fail by their own fault.
const churn = `apiVersion: batch/v1
kind: Job
metadata: {name: churn, namespace: default}
spec:
  completions: 100000
  parallelism: 3
  backoffLimit: 100000
  template:
    spec:
      nodeName: w-1
      restartPolicy: Never
      containers: [{name: pause, image: "%[2]s", args: [-v], command: [/pause]}]
---
apiVersion: v1
kind: Pod
metadata: {name: tiny, namespace: default}
spec: {nodeName: w-1, containers: [{name: echo, image: "%[1]s", resources: {limits: {memory: 100Ki}}}]}
---
apiVersion: v1
kind: Pod
metadata: {name: sysctl, namespace: default}
spec:
  nodeName: w-1
  securityContext: {sysctls: [{name: net.ipv4.ip_local_port_range, value: nonsense}]}
  containers: [{name: echo, image: "%[1]s"}]
---
apiVersion: v1
kind: Pod
metadata: {name: volume, namespace: default}
spec: {nodeName: w-1, volumes: [{name: v, secret: {secretName: none}}], containers: [{name: echo, image: "%[1]s", volumeMounts: [{name: v, mountPath: /v}]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: image, namespace: default}
spec: {nodeName: w-1, containers: [{name: echo, image: "ha-install.test/none:1", imagePullPolicy: Never}]}
`

// noFalseAlarm runs status a hundred times beside those pods, and beside one with a host port that is replaced again and again.
func noFalseAlarm(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitVerdict(t, path, time.Minute, "PASS before the pods", passes)
	startPortPod(t)
	applyManifest(t, "churn", fmt.Sprintf(churn, echoImage, shell(t, "w-1", "ctr -n k8s.io images ls -q | grep -m 1 /pause:")))
	t.Cleanup(func() { deleteManifest(t, "churn") })
	// etcd's latencies are those of the lab's one disk and two cores.
	node, etcd := regexp.MustCompile(`^(cp|w)-\d: `), regexp.MustCompile(`: (the disk is slow|a linearizable read took)`)
	aboutNode := func(warning string) bool { return node.MatchString(warning) && !etcd.MatchString(warning) }
	for i := range 100 {
		if i%4 == 0 {
			kubectl(t, "delete", "pods", "-l", "app=port", "--wait=false")
		}
		r := ha(t, "status", "--timeout", "15s", "-o", "json", path)
		var s struct{ Problems, Warnings []string }
		if err := json.Unmarshal([]byte(r.stdout), &s); err != nil {
			t.Fatal(err)
		}
		if !passes(r) || slices.ContainsFunc(s.Warnings, aboutNode) {
			t.Errorf("run %d: %q %q", i+1, s.Problems, s.Warnings)
		}
	}
	if done := kubectl(t, "get", "job", "churn", "-o", "jsonpath={.status.succeeded}"); len(done) < 2 {
		t.Errorf("only %q pods came and went, which proves nothing", done)
	}
	if kubectl(t, "get", "events", "--field-selector", "reason=FailedCreatePodSandBox", "-o", "name") == "" {
		t.Error("no sandbox has failed, which proves nothing")
	}
}
