//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha-install/ha-install/test/lab"
)

// sickSuite repairs a cluster in which something else is broken too. Each part ends by what status prints.
func sickSuite() []part {
	return []part{
		{"a fresh cluster", func(t *testing.T) { needUndisturbed(t) }},
		{"start without a kubelet", startWithoutAKubelet},
		{"a backup from before the start", restoreFromBeforeTheStart},
		{"restore without a kubelet", restoreWithoutAKubelet},
		{"etcd fills during maintenance", etcdFillsDuringMaintenance},
		{"a master misses the start", masterMissesTheStart},
		{"a webhook guards the Nodes", webhookGuardsTheStart},
	}
}

// printedCommand returns the first command that status prints as a fix. It is "" if there is none yet.
func printedCommand(t *testing.T, path string) (line, runOn string, passed bool) {
	t.Helper()
	var st struct {
		Causes []struct {
			Command, RunOn string
			Fixes          bool
		}
		Unfinished []struct{ Command string }
	}
	r := ha(t, "status", "-o", "json", "--timeout", "15s", path)
	if err := json.Unmarshal([]byte(r.stdout), &st); err != nil {
		t.Fatalf("%v\n%s", err, r.tail())
	}
	if len(st.Causes) > 0 && st.Causes[0].Fixes {
		return st.Causes[0].Command, st.Causes[0].RunOn, false
	}
	return "", "", r.code == 0 && len(st.Unfinished) == 0
}

// followToPass runs what status prints until it passes, and returns those commands without the inventory. It
// takes a command once status has printed it twice, because hosts may still be starting.
func followToPass(t *testing.T, path string) (commands []string) {
	t.Helper()
	before := ""
	for deadline := time.Now().Add(8 * time.Minute); time.Now().Before(deadline) && len(commands) < 5; time.Sleep(3 * time.Second) {
		line, runOn, passed := printedCommand(t, path)
		switch {
		case passed:
			wantCordons(t, "")
			return commands
		case line == "" || line != before:
			before = line
			continue
		case runOn != "":
			shell(t, runOn, line)
		default:
			args := strings.Fields(line)[1:]
			r := ha(t, append(args, "--yes")...)
			t.Logf("$ %s  # exit %d after %s\n%s", line, r.code, r.took.Round(time.Second), r.tail())
		}
		commands, before = append(commands, strings.Replace(line, " "+path, "", 1)), ""
	}
	t.Fatalf("no PASS after %q\n%s", commands, ha(t, "status", path).tail())
	return nil
}

func wantCordons(t *testing.T, want string) {
	t.Helper()
	wantText(t, "the cordoned Nodes", kubectl(t, "get", "nodes", "-o", "jsonpath={.items[?(@.spec.unschedulable)].metadata.name}"), want)
}

// powerCut shuts the cluster down, and boots these hosts.
func powerCut(t *testing.T, path string, boot ...string) (shutdown result) {
	t.Helper()
	awaitVerdict(t, path, 2*time.Minute, "PASS before the shutdown", passes)
	shutdown = ha(t, "shutdown", "--confirm", clusterName, "--backup-directory", t.TempDir(), path)
	shutdown.want(t, 0)
	awaitPowerOff(t, baseHosts)
	together(t, boot, theLab.PowerOn)
	return shutdown
}

// awaitAPI waits until a cluster that has booted serves at its endpoint.
func awaitAPI(t *testing.T) {
	t.Helper()
	together(t, masters, func(ctx context.Context, host string) error {
		return lab.Await(ctx, "the API from "+host, 3*time.Minute, func(ctx context.Context) error {
			_, err := theLab.Exec(ctx, host, "kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "get", "nodes")
			return err
		})
	})
}

// untilUncordoned runs start, and returns how long it took to lift the cordons.
func untilUncordoned(t *testing.T, path string) (result, time.Duration) {
	t.Helper()
	r := ha(t, "start", "-o", "json", path)
	i := slices.IndexFunc(r.events(t), func(e event) bool { return e.Phase == "uncordon" && e.Kind == "finished" })
	if i < 0 {
		t.Fatalf("start has lifted no cordon\n%s", r.tail())
	}
	return r, r.at[i]
}

// loseKubelet leaves the running kubelet alone, so the fault shows only at its next start.
const loseKubelet = "rm /usr/local/bin/kubelet"

func startWithoutAKubelet(t *testing.T) {
	path := writeInventory(t, nil, nil)
	powerCut(t, path, baseHosts...)
	well, healthy := untilUncordoned(t, path)
	well.want(t, 0)

	shell(t, "w-1", loseKubelet)
	powerCut(t, path, baseHosts...)
	r, sick := untilUncordoned(t, path)
	r.want(t, 6, "start has finished, but without w-1", "its program is missing")
	t.Logf("the Nodes took pods after %s, and after %s when all hosts were well; the run took %s", sick, healthy, r.took)
	if sick > healthy+30*time.Second {
		t.Error("the sick worker has kept the other Nodes cordoned for more than 30 s")
	}
	wantCordons(t, "")
	wantText(t, "the way out", strings.Join(followToPass(t, path), "; "), "ha-install apply")
}

// restoreFromBeforeTheStart takes the backup as the masters' timer does: after the boot, with all Nodes cordoned.
func restoreFromBeforeTheStart(t *testing.T) {
	path, store := writeInventory(t, nil, nil), t.TempDir()
	powerCut(t, path, baseHosts...)
	awaitAPI(t)
	made := ha(t, "backup", "create", "--directory", store, "-o", "json", path)
	made.want(t, 0)
	ha(t, "start", path).want(t, 0)
	shown(t, 0, "restore", "--confirm", clusterName, "--backup-directory", store, "--from", backedUp(t, made).Path, path)
	wantCordons(t, "")

	// An earlier release has restored such a backup.
	for _, name := range append(slices.Clone(masters), "w-1") {
		kubectl(t, "patch", "node", name, "-p", `{"metadata":{"annotations":{"ha-install.io/cordoned-by":"shutdown"}},"spec":{"unschedulable":true}}`)
	}
	awaitAdvice(t, path, "an earlier shutdown has left a cordon")
	wantText(t, "the way out", strings.Join(followToPass(t, path), "; "), "ha-install apply")
}

func restoreWithoutAKubelet(t *testing.T) {
	path, store := writeInventory(t, nil, nil), t.TempDir()
	awaitVerdict(t, path, 2*time.Minute, "PASS before the backup", passes)
	made := ha(t, "backup", "create", "--directory", store, "-o", "json", path)
	made.want(t, 0)
	shell(t, "w-1", loseKubelet)
	r := shown(t, 6, "restore", "--confirm", clusterName, "--backup-directory", store, "--from", backedUp(t, made).Path, path)
	r.want(t, 6, "restore has finished, but without w-1")
	wantText(t, "the way out", strings.Join(followToPass(t, path), "; "), "ha-install apply")
}

func etcdFillsDuringMaintenance(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitVerdict(t, path, 2*time.Minute, "PASS before the maintenance", passes)
	ha(t, "maintenance", "begin", path, "cp-3").want(t, 0)
	id, err := strconv.ParseUint(field(t, etcdctl(t, "cp-1", "endpoint", "status", "-w", "fields"), "MemberID"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType_NOSPACE}
	if _, err := pb.NewMaintenanceClient(etcdClient(t, "cp-1").ActiveConnection()).Alarm(ctx, alarm); err != nil {
		t.Fatal(err)
	}
	t.Logf("the way out: %q", followToPass(t, path))
}

func masterMissesTheStart(t *testing.T) {
	path := writeInventory(t, nil, nil)
	powerCut(t, path, slices.DeleteFunc(slices.Clone(baseHosts), func(name string) bool { return name == "cp-3" })...)
	shown(t, 0, "start", "--leave-out", "cp-3", path)
	together(t, []string{"cp-3"}, theLab.PowerOn)
	awaitVerdict(t, path, 3*time.Minute, "PASS with the late master", passes)
	plan := ha(t, "shutdown", "--plan", path)
	plan.want(t, 2)
	wantSaid(t, plan, "stay off until", "\nbackup")
}

func webhookGuardsTheStart(t *testing.T) {
	path := writeInventory(t, nil, nil)
	guardEverything(t)
	t.Cleanup(func() {
		deleteManifest(t, "guarded")
		deleteManifest(t, "guard")
	})
	kubectl(t, "patch", "validatingwebhookconfiguration", "guard", "--type=json", "-p",
		`[{"op":"replace","path":"/webhooks/0/rules","value":[{"apiGroups":[""],"apiVersions":["v1"],"operations":["UPDATE"],"resources":["nodes"]}]}]`)
	wantSaid(t, powerCut(t, path, baseHosts...), "the webhook guard.example.com guards updates of Nodes")
	awaitAPI(t)
	kubectl(t, "-n", "guard", "delete", "pods", "--all", "--force") // as Kubernetes does if its host boots five minutes late
	wantSaid(t, shown(t, 0, "start", path), "the webhook guard.example.com does not answer")
	wantText(t, "the way out", strings.Join(followToPass(t, path), "; "), "")
	wantText(t, "the webhook's conditions", kubectl(t, "get", "validatingwebhookconfiguration", "guard", "-o", "jsonpath={.webhooks[0].matchConditions}"), "")
}
