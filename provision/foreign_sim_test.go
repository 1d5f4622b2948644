package provision_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const (
	shopFrontend = "frontend shop\n    bind :80\n"
	shopVRRP     = "vrrp_instance shop {\n    virtual_router_id 88\n}\n"
)

// appendTo edits a file as its administrator would, and returns the new content.
func appendTo(h *sim.Host, path, text string) string {
	content := string(h.Files[path].Content) + text
	h.Put(path, 0o644, content)
	return content
}

func wantRefusal(t *testing.T, tally phase.Tally, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) || tally.Changed > 0 {
			t.Errorf("%d changes, error %v; want no change, and %q", tally.Changed, err, text)
		}
	}
}

func TestApplyRefusesSomebodyElsesBalancer(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		appendTo(w.Host("lb-1"), templates.HAProxyConfigPath, shopFrontend)
		appendTo(w.Host("lb-2"), templates.KeepalivedPath, shopVRRP)
		tally, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil)
		wantRefusal(t, tally, err, "haproxy.cfg was not written by ha-install", "keepalived.conf was not written by ha-install")
	})
}

func TestNoWorkflowDropsAnAddedFrontend(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.StateAfterLoss(t, c, c, dirs[0], func(w *sim.World) { appendTo(w.Host("lb-2"), templates.HAProxyConfigPath, shopFrontend) })
	for name, run := range map[string]func(context.Context, *sim.World) (phase.Tally, error){
		"apply": func(ctx context.Context, w *sim.World) (phase.Tally, error) {
			return scenario.ApplyAll(ctx, w, c, dirs[0], nil, nil)
		},
		"remove": func(ctx context.Context, w *sim.World) (phase.Tally, error) {
			return scenario.RemoveHost(ctx, w, scenario.WithoutCA(c), members.RemoveOptions{Host: "cp-3", Force: true}, nil)
		},
		"remove --dead": func(ctx context.Context, w *sim.World) (phase.Tally, error) {
			w.Destroy("cp-3")
			return scenario.RemoveDead(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.NameList("cp-3"), nil)
		},
		"recover": func(ctx context.Context, w *sim.World) (phase.Tally, error) {
			w.Slow = true
			scenario.LoseMasters(w, "cp-2", "cp-3")
			_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil)
			if strings.Contains(string(w.Host("lb-1").Files[templates.HAProxyConfigPath].Content), "server cp-2") {
				return phase.Tally{}, err // its snapshot counts as a change, and alters nothing
			}
			return phase.Tally{Changed: 1}, err
		},
		"replace": func(ctx context.Context, w *sim.World) (phase.Tally, error) {
			w.Destroy("cp-3")
			w.Wipe(c, "cp-3")
			return scenario.ReplaceHost(ctx, w, scenario.WithoutCA(c), dirs[0], "cp-3", "", nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				tally, err := run(t.Context(), start.World(t, c))
				wantRefusal(t, tally, err, "lb-2", "(frontend shop)")
			})
		})
	}
}

func TestOtherPeoplesFilesSurviveAClustersLife(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		edit := func(name string, paths ...string) {
			for _, path := range paths {
				content := appendTo(w.Host(name), path, "\n# my own "+path+"\n")
				t.Cleanup(func() {
					for _, f := range w.Host(name).Files {
						if string(f.Content) == content {
							return
						}
					}
					t.Errorf("%s: %s is lost", name, path)
				})
			}
		}
		worker, lb := w.Host("w-1"), w.Host("lb-1")
		appendTo(worker, templates.KeepalivedPath, shopVRRP)
		edit("w-1", templates.ContainerdConfigPath, "/etc/crictl.yaml", "/etc/systemd/system/containerd.service", "/usr/local/bin/containerd", templates.FlannelConflistPath)
		edit("lb-1", templates.KeepalivedCheckPath, templates.HAProxyCAPath)
		scenario.MustApply(t, w, scenario.AtOlderVersion(c), dirs[0])

		edit("lb-1", templates.HAProxyConfigPath)
		edit("cp-2", templates.AuditPolicyPath)
		scenario.MustApply(t, w, scenario.AtOlderVersion(c), dirs[0])

		edit("w-1", templates.ContainerdConfigPath, kubehost.KubeletConfig, "/var/lib/kubelet/seccomp/audit.json")
		appendTo(lb, templates.HAProxyConfigPath, shopFrontend) // no obstacle to an upgrade
		if _, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil); err != nil {
			t.Fatal(err)
		}

		lb.Put(templates.HAProxyConfigPath, 0o644, shopFrontend)
		w.MayLoseQuorum = true
		if err := scenario.ResetAll(t.Context(), w, c, nil); err != nil {
			t.Fatal(err)
		}
		if string(worker.Files[templates.KeepalivedPath].Content) != shopVRRP {
			t.Error("the worker's own keepalived was retired")
		}
		if string(lb.Files[templates.HAProxyConfigPath].Content) != shopFrontend || !lb.Units["haproxy.service"].Active || lb.Units["keepalived.service"].Active {
			t.Error("reset must stop our keepalived, and leave somebody else's HAProxy running")
		}
	})
}

// A member is removed from the cluster as it was. In the cluster as it will be,
// the lost member counts as a ghost, and any etcd on the new host as a split.
func TestReplaceProvesARemovalWithoutTheNewHost(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	four := scenario.FourMasters(three)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, four)
		scenario.MustApply(t, w, three, dirs[0])
		w.Destroy("cp-3")
		if _, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(four), dirs[0], "cp-3", "cp-4", nil); err != nil {
			t.Fatal(err)
		}
		calls := w.Trace()
		calls = calls[slices.IndexFunc(calls, func(c sim.Call) bool { return c.Name == "etcd remove" }):]
		first := calls[slices.IndexFunc(calls, func(c sim.Call) bool { return c.Host == "cp-4" && scenario.NotTheLock(c) })]
		if !strings.Contains(first.Name, " "+layout.MarkerFile) {
			t.Errorf("after the removal cp-4 is first asked %q; want nothing before its join reads its marker", first.Name)
		}
	})
}
