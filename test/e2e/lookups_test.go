//go:build e2e

package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/software/upstream"
)

const (
	lookupsDir = "/var/tmp/lookups"
	echoImage  = upstream.ProbeImage
)

var (
	baseNodes = []string{"cp-1", "cp-2", "cp-3", "w-1"}
	// resolvers are the commands that build the clients, without the output file.
	resolvers = map[string][]string{
		"glibc": {"gcc", "-static", "testdata/lookup.c"},
		"musl":  {"musl-gcc", "-static", "testdata/lookup.c"},
		"go":    {"env", "CGO_ENABLED=0", "go", "build", "-C", "lookup", "-buildvcs=false", "-ldflags=-s"},
	}
)

// At a lower rate ports are seldom reused, which hides stale conntrack entries.
var lookupRate = flag.Int("lookups", 20, "lookups a second of each DNS client")

const lookupsSet = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: lookups, namespace: kube-system} # where Pod Security allows a hostPath
spec:
  selector: {matchLabels: {app: lookups}}
  template:
    metadata: {labels: {app: lookups}}
    spec:
      tolerations: [{operator: Exists}]
      affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [
        {key: kubernetes.io/hostname, operator: NotIn, values: [cp-4, w-2]}]}]}}} # spares get no clients
      terminationGracePeriodSeconds: 0
      automountServiceAccountToken: false
      volumes: [{name: dir, hostPath: {path: ` + lookupsDir + `}}]
      containers:
`

const lookupsContainer = `      - name: %[1]s
        image: ` + echoImage + `
        command: [/dir/%[1]s, kube-dns, /dir/%[1]s.log, "%[2]d"]
        resources: {requests: {cpu: 50m}}
        volumeMounts: [{name: dir, mountPath: /dir}]
`

// lookups is a pod on each node in which glibc, musl and Go each resolve a
// Service all the time. They log to their host, which needs no API to read.
type lookups struct {
	rate    int
	stopped bool
}

func startLookups(t *testing.T) *lookups {
	t.Helper()
	return startLookupsAt(t, *lookupRate)
}

func startLookupsAt(t *testing.T, rate int) *lookups {
	t.Helper()
	manifest, built := lookupsSet, t.TempDir()
	for _, node := range baseNodes {
		shell(t, node, "rm -rf "+lookupsDir+" && mkdir -m 777 "+lookupsDir)
	}
	for name, build := range resolvers {
		program := filepath.Join(built, name)
		if out, err := exec.Command(build[0], slices.Concat(build[1:], []string{"-o", program})...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", build, err, out)
		}
		together(t, baseNodes, func(ctx context.Context, node string) error { return sendClient(ctx, node, program) })
		manifest += fmt.Sprintf(lookupsContainer, name, rate)
	}
	applyManifest(t, "lookups", manifest)
	l := &lookups{rate: rate}
	t.Cleanup(func() { l.stop(t) })
	return l
}

func sendClient(ctx context.Context, node, program string) error {
	f, err := os.Open(program)
	if err != nil {
		return err
	}
	defer f.Close()
	to := lookupsDir + "/" + filepath.Base(program)
	if err := theLab.Send(ctx, node, to, f); err != nil {
		return err
	}
	_, err = theLab.Exec(ctx, node, "sh", "-c", `chmod 755 "$0" && install -m 666 /dev/null "$0.log"`, to)
	return err
}

func (l *lookups) stop(t *testing.T) {
	if !l.stopped {
		l.stopped = true
		kubectl(t, "-n", "kube-system", "delete", "daemonset", "lookups", "--cascade=foreground")
	}
}

func nodesBut(off []string) []string {
	return slices.DeleteFunc(slices.Clone(baseNodes), func(n string) bool { return slices.Contains(off, n) })
}

// masterBeside returns a master that is not among the given hosts, which may be lost already.
// A test that names all masters has yet to touch them.
func masterBeside(off []string) string {
	for _, master := range masters {
		if !slices.Contains(off, master) {
			return master
		}
	}
	return masters[0]
}

// await waits until each client on the other nodes has resolved the name for some more seconds.
func (l *lookups) await(t *testing.T, seconds int, off ...string) {
	t.Helper()
	const script = `cd ` + lookupsDir + `
for log in *.log; do
	want=$(($(grep -c ' ok$' "$log") + $0))
	while [ "$(grep -c ' ok$' "$log")" -lt "$want" ]; do sleep 0.5; done &
done
wait`
	together(t, nodesBut(off), func(ctx context.Context, node string) error {
		_, err := theLab.Exec(ctx, node, "timeout", "120", "sh", "-c", script, fmt.Sprint(l.rate*seconds))
		return err
	})
}

// awaitOwnDNS waits until the other nodes have no flows to the DNS of the given ones. A node asks
// others while its CoreDNS starts. Such a flow ends two minutes after its last use, and a lookup that
// draws the same port uses it again. So the clients pause meanwhile.
func awaitOwnDNS(t *testing.T, of []string) {
	t.Helper()
	pods := onHost(t, masterBeside(of), "kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "-n", "kube-system", "get", "pods", "-l", "k8s-app=kube-dns",
		"-o", `jsonpath={range .items[*]}{.spec.nodeName} {.status.podIP}{"\n"}{end}`)
	const script = `flows() { conntrack -L -p udp --dport 53 --reply-src "$0" 2>/dev/null | grep -q .; }
flows || exit 0
clients=$(grep -lszxE '/dir/[a-z]+\.log' /proc/[0-9]*/cmdline | cut -d/ -f3)
trap 'kill -CONT $clients' EXIT
trap 'exit 1' TERM
kill -STOP $clients || exit
while flows; do sleep 1; done`
	for line := range strings.Lines(pods) {
		if pod := strings.Fields(line); len(pod) == 2 && slices.Contains(of, pod[0]) {
			together(t, nodesBut(of), func(ctx context.Context, node string) error {
				if _, err := theLab.Exec(ctx, node, "timeout", "150", "sh", "-c", script, pod[1]); err != nil {
					return fmt.Errorf("%s still asks the DNS of %s: %w", node, pod[0], err)
				}
				return nil
			})
		}
	}
}

// watch starts to count on the other nodes. The function that it returns fails
// the test if a lookup has failed since, or has taken more than a second.
func (l *lookups) watch(t *testing.T, what string, off ...string) (judge func()) {
	t.Helper()
	l.await(t, 1, off...)
	if len(off) > 0 {
		awaitOwnDNS(t, off)
		l.await(t, 1, off...) // a lookup that was paused has been logged by then
	}
	for _, node := range nodesBut(off) {
		shell(t, node, "truncate -s 0 "+lookupsDir+"/*.log")
	}
	return func() {
		t.Helper()
		l.await(t, 1, off...) // one that hangs is not in the log yet
		total, slowest := 0, 0
		var bad []string
		for _, node := range nodesBut(off) {
			for line := range strings.Lines(shell(t, node, "cd "+lookupsDir+" && grep . *.log")) {
				client, entry, _ := strings.Cut(line, ".log:")
				var at int64
				var took int
				var result string
				if _, err := fmt.Sscan(entry, &at, &took, &result); err != nil || result != "ok" || took > 1000 {
					bad = append(bad, fmt.Sprintf("%s %s %s: %s", time.Unix(at, 0).Format(time.TimeOnly), node, client, strings.TrimSpace(entry)))
				}
				total, slowest = total+1, max(slowest, took)
			}
		}
		t.Logf("%s: %d lookups, %d failed or above 1 s, the slowest took %d ms", what, total, len(bad), slowest)
		if len(bad) > 0 {
			t.Errorf("%s:\n%s", what, strings.Join(bad[:min(len(bad), 20)], "\n"))
			t.Log("dropped packets:", onEach(t, nodesBut(off), "conntrack -S; ip -s link show cni0"))
		}
	}
}
