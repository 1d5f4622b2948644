package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/recovery"
	"github.com/ha-install/ha-install/provision/restore"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/test/kubeapi"
	"github.com/ha-install/ha-install/test/sim"
)

// KilledAt is the cluster that a restore leaves which is killed when a phase begins.
func KilledAt(t *testing.T, w *sim.World, c *inventory.Cluster, dir, from, name string) {
	t.Helper()
	w.Slow = true
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	_, err := RestoreAll(ctx, w, c, dir, restore.Options{From: from}, nil, func(e phase.Event) {
		if e.Kind == phase.Started && e.Phase == name {
			kill()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("it was not killed at %s: %v", name, err)
	}
}

// DoneOnTwo says what is not as a restore has to leave it that is finished without cp-3.
func DoneOnTwo(w *sim.World, token string) string {
	var wrong []string
	if now, _ := w.Restored(); now != token {
		wrong = append(wrong, fmt.Sprintf("the cluster is of restore %s, it was of %s", now, token))
	}
	if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter", "cp-2 voter", "cp-3 voter"}) {
		wrong = append(wrong, fmt.Sprintf("members %q", votes))
	}
	for _, name := range []string{"cp-1", "cp-2"} {
		h := w.Host(name)
		if note := string(h.Files[layout.RestoreFile].Content); !strings.Contains(note, token) || !strings.Contains(note, `"done":true`) {
			wrong = append(wrong, name+": its note is "+note)
		}
		for _, c := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			if _, there := h.Files["/etc/kubernetes/manifests/"+c+".yaml"]; !there {
				wrong = append(wrong, name+" has no "+c)
			}
		}
	}
	return strings.Join(wrong, "; ")
}

// Succeeded has a master's controllers take over what those of a lost one led.
func Succeeded(w *sim.World, lost, by string) {
	for _, component := range []string{"kube-controller-manager", "kube-scheduler"} {
		lease := w.API.Get("leases", "kube-system", component)
		if spec, _ := lease["spec"].(kubeapi.Object); spec["holderIdentity"] == lost+"_x" {
			w.API.Set("leases", "kube-system", component, kubeapi.Object{"spec": kubeapi.Object{"holderIdentity": by + "_x", "renewTime": spec["renewTime"]}})
		}
	}
}

// OnlyMasters dials the named masters and all other hosts.
func OnlyMasters(w *sim.World, masters ...string) session.Dial {
	return func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
		if ih.Role == inventory.RoleControlPlane && !slices.Contains(masters, ih.Name) {
			return nil, &host.UnreachableError{Host: ih.Name, Address: ih.Address + ":22", Err: os.ErrDeadlineExceeded}
		}
		return w.Dial(ctx, c, ih, dir)
	}
}

func RecoverAll(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, dial session.Dial, o recovery.Options, cut *sim.Cut, say func(phase.Event)) (phase.Tally, error) {
	w.MayEnd = true
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, dir, dial)
	defer site.Close()
	if o.Backup.Directory == "" {
		o.Backup = BackupsIn(w)
	}
	run := phase.Runner{Events: say}
	err := recovery.Workflow(o).Run(ctx, site, nil, &run)
	return run.Tally(), err
}

// Cp1Left is the operator's word when cp-1 alone is left.
var Cp1Left = recovery.Options{Lost: []string{"cp-2", "cp-3"}}

// Lost takes masters' power and does not give it back.
func Lost(w *sim.World, names ...string) {
	w.MayEnd = true
	for _, name := range names {
		w.Host(name).Down, w.Host(name).Mute = true, true
	}
}

// OnlyOne says what is not as the recovery of one master has to leave it.
func OnlyOne(w *sim.World) string {
	var wrong []string
	if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter"}) {
		wrong = append(wrong, fmt.Sprintf("members %q", votes))
	}
	if note := string(w.Host("cp-1").Files[layout.RestoreFile].Content); !strings.Contains(note, `"done":true`) || !strings.Contains(note, `"verb":"recover"`) {
		wrong = append(wrong, "the note is "+note)
	}
	for _, lb := range []string{"lb-1", "lb-2"} {
		if config := string(w.Host(lb).Files["/etc/haproxy/haproxy.cfg"].Content); strings.Contains(config, "server cp-2") || !strings.Contains(config, "server cp-1") {
			wrong = append(wrong, lb+" still sends clients to a master that is left out")
		}
	}
	return strings.Join(wrong, "; ")
}

// Planned wants a plan that has something to do, and changes nothing.
func Planned(t *testing.T, w *sim.World, c *inventory.Cluster, dir string, dial session.Dial, want string) {
	t.Helper()
	ctx := w.Begin(t.Context(), nil)
	site := session.Connect(ctx, WithoutCA(c), dir, dial)
	defer site.Close()
	var told string
	plan, _, err := recovery.Plan(ctx, site, recovery.Options{Backup: BackupsIn(w)}, func(text string) { told = text })
	if err != nil || plan.NoChanges() || !strings.Contains(told, want) {
		t.Errorf("%v, told %q, want %q", err, told, want)
	}
	for _, call := range w.Trace() {
		if call.Writes {
			t.Errorf("the plan changed %s by %q", call.Host, call.Name)
		}
	}
}
