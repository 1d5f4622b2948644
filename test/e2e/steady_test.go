//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/lab"
)

// secondApply wants nothing at all to change: no file's time, no member, no
// container, no service.
func secondApply(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitProbePodsGone(t)
	ids := memberIDs(t, masters)
	before := onEach(t, baseHosts, clusterFootprint)
	wantDemo(t)
	wantSame(t, "a second apply", before, onEach(t, baseHosts, clusterFootprint))
	if now := memberIDs(t, masters); now != ids {
		t.Errorf("members before:\n%s\nafter:\n%s", ids, now)
	}
	report := filepath.Join(t.TempDir(), "run.html")
	r := ha(t, "apply", "-o", "json", "--debug", "--report", report, path)
	if n := r.changed(t); n != 0 {
		t.Errorf("a third apply changed %d steps", n)
	}
	t.Logf("an apply with nothing to do: %s", r.took.Round(100*time.Millisecond))
	const bound = time.Minute
	if r.took > bound {
		t.Errorf("an apply with nothing to do took %s, want less than %s", r.took, bound)
	}
	lookAtReport(t, report, r)
	checkDebug(t, baseHosts, r)
}

// wantDemo runs what `make demo` does when its hosts are up. On a cluster that is
// finished its apply changes nothing, and says so.
func wantDemo(t *testing.T) {
	t.Helper()
	demo := exec.CommandContext(t.Context(), filepath.Join(theLab.Root, "test", "demo.sh"))
	out, err := demo.CombinedOutput()
	if err != nil {
		t.Errorf("the demo: %v", err)
	}
	text := string(out)
	for _, want := range []string{" is valid: ", "nothing to change", "kubeconfig:  ha-install kubeconfig ", "PASS  (", "The cluster is up."} {
		if !strings.Contains(text, want) {
			t.Errorf("the demo does not show %q", want)
		}
	}
	if n := len(readyNode.FindAllString(text, -1)); n != len(masters)+1 {
		t.Errorf("the demo shows %d nodes that are ready", n)
	}
	if t.Failed() {
		t.Log(text)
	}
}

// readyNode is a line of `kubectl get nodes`.
var readyNode = regexp.MustCompile(`(?m)^[a-z0-9-]+ +Ready +`)

// awaitProbePodsGone waits for the data path check's pods to terminate. Apply deletes them
// without waiting.
func awaitProbePodsGone(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	err := lab.Await(ctx, "the pods of the data path's proof to end", 2*time.Minute, func(context.Context) error {
		if left := kubectl(t, "get", "namespaces", "--selector", kube.TempNamespaceLabel, "-o", "name"); left != "" {
			return fmt.Errorf("%s is there", left)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// power cuts or restores a host's power.
func power(t *testing.T, host string, on bool) {
	t.Helper()
	var err error
	if on {
		err = theLab.PowerOn(t.Context(), host)
	} else {
		_, err = inject.Unplug(t.Context(), host)
		t.Cleanup(func() { heal(t) })
	}
	if err != nil {
		t.Fatal(err)
	}
}
