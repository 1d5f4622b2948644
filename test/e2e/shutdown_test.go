//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

func shutDown(t *testing.T, all tenants, path string) {
	t.Helper()
	killedThenRun(t, killPoint{phase: "cordon"}, "shutdown", "--confirm", clusterName, "--backup-directory", t.TempDir(), path)
	awaitPowerOff(t, all.hosts)
}

func awaitPowerOff(t *testing.T, hosts []string) {
	t.Helper()
	together(t, hosts, func(ctx context.Context, host string) error {
		return lab.Await(ctx, host+" to power off", 3*time.Minute, func(ctx context.Context) error {
			if state, err := theLab.State(ctx, host); state != lab.StateStopped {
				return cmp.Or(err, errors.New(string(state)))
			}
			return nil
		})
	})
}

// webApp runs three pods under a budget until the test ends. The function that it returns names their nodes.
func webApp(t *testing.T, namespace, podFields string) (nodes func() string) {
	t.Helper()
	kubectl(t, "create", "namespace", namespace)
	t.Cleanup(func() { kubectl(t, "delete", "namespace", namespace, "--wait=false") })
	applyManifest(t, namespace, strings.NewReplacer("tainted", namespace, "containers:", podFields+"containers:").Replace(fmt.Sprintf(guardedApp, echoImage)))
	kubectl(t, "-n", namespace, "rollout", "status", "deployment/web", "--timeout", "2m")
	return func() string {
		return kubectl(t, "-n", namespace, "get", "pods", "--field-selector", "status.phase=Running", "-o",
			"go-template={{range .items}}{{if not .metadata.deletionTimestamp}}{{.spec.nodeName}} {{end}}{{end}}")
	}
}

// shutDownAndStarted powers w-2 on ten minutes after the others. Kubernetes has replaced its pods by then.
func shutDownAndStarted(t *testing.T, all tenants, l *ledger) {
	path, web := all.inventory(t, lab.DefaultVersion), webApp(t, "spread", "")
	ps := startProbes(t, kubeconfigOf(t, path), fewWrites)
	wantSaid(t, shown(t, 2, "shutdown", "--plan", path), "stay off until", "ledger/ledger-1, ledger/ledger-2")
	shutDown(t, all, path)
	together(t, baseHosts, theLab.PowerOn)
	late := time.AfterFunc(10*time.Minute, func() { _ = theLab.PowerOn(t.Context(), "w-2") }) // start fails without it
	defer late.Stop()
	ps.await(t, 10, 4*time.Minute) // power alone brings the control plane back
	awaitAdvice(t, path, "ha-install start")
	killedThenRun(t, killPoint{phase: "prove", host: "w-1"}, "start", "--timeout", "12m", path)
	wantBothInstances(t, "when start ends")
	if nodes := web(); !strings.Contains(nodes, "w-1") || !strings.Contains(nodes, "w-2") {
		t.Errorf("the pods have crowded onto %s", nodes)
	}
	l.checkAfterOutage(t, "shutdown and start")
	ps.readBack(t, "shutdown and start")
	for _, pod := range []string{"ledger-1", "ledger-2"} {
		log := kubectl(t, "-n", ledgerNamespace, "logs", pod, "-c", "postgres")
		if !strings.Contains(log, "database system was shut down") || strings.Contains(log, "database system was interrupted") {
			t.Errorf("%s was not shut down cleanly:\n%s", pod, log)
		}
	}
	awaitVerdict(t, path, time.Minute, "PASS", passes)
}

// startedTooLate keeps the cluster off until the certificates of all masters and kubelets have expired.
func startedTooLate(t *testing.T, all tenants, l *ledger) {
	path, end := all.inventory(t, lab.DefaultVersion), time.Now().Add(90*time.Second)
	for _, c := range certificatesOf(t, path, 0) {
		if strings.HasSuffix(c.File, "/kubelet-client-current.pem") {
			c.Renewal = "kubelet"
		}
		if c.Renewal != "" {
			expire(t, c.host, c.Renewal, end)
		}
	}
	shutDown(t, all, path)
	time.Sleep(time.Until(end))
	together(t, all.hosts, theLab.PowerOn)
	awaitAdvice(t, path, "expired")
	shown(t, 0, "start", path)
	wantBothInstances(t, "when start ends")
	l.checkAfterOutage(t, "a start with expired certificates")
	awaitVerdict(t, path, time.Minute, "PASS", passes)
	wantInUse(t, path)
}
