package renew_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// notRenewed says what is due, or not in use, on any host.
func notRenewed(w *sim.World, c *inventory.Cluster) string {
	var wrong []string
	if text := scenario.Unfinished(w, c); text != "" {
		wrong = append(wrong, text)
	}
	w.WaitForHosts()
	all := scenario.CertificatesOf(context.Background(), w, c)
	if err := all.Err(); err != nil {
		return err.Error()
	}
	for _, h := range all.Hosts {
		for _, c := range h.Certificates {
			if c.State != certs.Good || c.Restart != "" || c.Served != nil && !c.Served.Same {
				wrong = append(wrong, fmt.Sprintf("%s: %s is %s, restart %q, served %+v", h.Name, c.File, c.State, c.Restart, c.Served))
			}
		}
	}
	for _, ih := range c.Nodes() {
		if _, left := w.Host(ih.Name).Files[renew.StagedKubelet]; left {
			wrong = append(wrong, ih.Name+" still has a kubelet's key where it was staged")
		}
	}
	return strings.Join(wrong, "; ")
}

// renewing is `ha-install certs renew` as a workflow.
func renewing(name string, c *inventory.Cluster, start *sim.State) scenario.Workflow {
	return scenario.Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RenewAll(ctx, w, c, renew.Options{Within: scenario.Month}, cut)
			return err
		},
		Wrong: func(w *sim.World) string { return notRenewed(w, c) },
		About: scenario.NotTheLock,
	}
}

// expireSoon makes some certificates of two masters and a worker expire in a day.
func expireSoon(w *sim.World) {
	w.Host("cp-2").Expire(time.Now().Add(24*time.Hour), "etcd-peer", "scheduler.conf")
	w.Host("cp-3").Expire(time.Now().Add(24*time.Hour), "admin.conf", "kubelet-server")
	w.Host("w-1").Expire(time.Now().Add(24*time.Hour), "kubelet", "kubelet-server")
}

func TestRenewingStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	renewing("certs renew where some are due", c, scenario.ModifiedState(t, clusters.Prod(), expireSoon)).Everywhere(t)
}

func TestFault18RenewingWhatHasExpiredStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	renewing("certs renew where all have expired", c, scenario.ModifiedState(t, clusters.Prod(), scenario.ExpireCertificates)).Everywhere(t)
}

// serials are the serial numbers of all certificates, by host and file.
func serials(w *sim.World, c *inventory.Cluster) map[string]string {
	all := map[string]string{}
	for _, h := range scenario.CertificatesOf(context.Background(), w, c).Hosts {
		for _, c := range h.Certificates {
			all[h.Name+" "+c.File] = c.Serial
		}
	}
	return all
}

func TestRenewRenewsWhatIsDueAndNothingElse(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.WithoutCA(clusters.Prod()), scenario.BaseDirs(t)
	start := scenario.ModifiedState(t, clusters.Prod(), expireSoon)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		before := serials(w, c)
		if _, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month}, nil); err != nil {
			t.Fatal(err)
		}
		var changed []string
		after := serials(w, c)
		for _, name := range slices.Sorted(maps.Keys(before)) {
			if before[name] != after[name] {
				changed = append(changed, name)
			}
		}
		want := []string{"cp-2 /etc/kubernetes/pki/etcd/peer.crt", "cp-2 /etc/kubernetes/scheduler.conf", "cp-3 /etc/kubernetes/admin.conf", "cp-3 " + certs.KubeletServer, "w-1 " + certs.KubeletClient, "w-1 " + certs.KubeletServer}
		if !slices.Equal(changed, want) {
			t.Errorf("renewed %q, want %q", changed, want)
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 || notRenewed(w, c) != "" {
			t.Errorf("%q; %s", bad, notRenewed(w, c))
		}
		kept := false
		for p := range w.Host("cp-2").Files {
			kept = kept || strings.HasPrefix(p, layout.PreUpgradeRoot+"/certs-") && strings.HasSuffix(p, "/scheduler.conf")
		}
		if !kept {
			t.Error("cp-2 has not kept its old files")
		}
		if tally, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month}, nil); err != nil || tally.Changed > 0 {
			t.Errorf("the second run changed %d, error %v", tally.Changed, err)
		}
		if tally, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("apply after it changed %d, error %v", tally.Changed, err)
		}
	})
}

func TestRenewAllRenewsEachOnce(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		before := serials(w, c)
		if _, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month, All: true}, nil); err != nil {
			t.Fatal(err)
		}
		after := serials(w, c)
		for name, serial := range before {
			ca := strings.HasSuffix(name, "ca.crt")
			if same := after[name] == serial; same != ca {
				t.Errorf("%s: the same %t", name, same)
			}
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 || notRenewed(w, c) != "" {
			t.Errorf("%q; %s", bad, notRenewed(w, c))
		}
	})
}

// TestRenewRestartsWhatHasNotReadItsFiles: somebody ran kubeadm and restarted nothing.
func TestRenewRestartsWhatHasNotReadItsFiles(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		if err := w.Host("cp-1").Renew("scheduler.conf"); err != nil {
			t.Fatal(err)
		}
		before := serials(w, c)
		tally, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month}, nil)
		if err != nil || tally.Changed != 2 { // renew and readmit
			t.Errorf("changed %d, error %v", tally.Changed, err)
		}
		if bad := notRenewed(w, c); bad != "" {
			t.Error(bad)
		}
		for name, serial := range serials(w, c) {
			if before[name] != serial {
				t.Errorf("%s was renewed", name)
			}
		}
	})
}

// TestRenewStartsEtcdWhereThereIsNoQuorum: expired certificates, and two members
// that do not even run.
func TestRenewStartsEtcdWhereThereIsNoQuorum(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) {
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			w.Host(name).Expire(time.Now().Add(-time.Minute), "etcd-server", "etcd-peer", "etcd-healthcheck-client")
		}
		w.Host("cp-1").Units["kubelet.service"].Active, w.Host("cp-2").Units["kubelet.service"].Active = false, false
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		if _, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month}, nil); err != nil {
			t.Fatal(err)
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 || notRenewed(w, c) != "" {
			t.Errorf("%q; %s", bad, notRenewed(w, c))
		}
	})
}

func TestRenewIsPlanned(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	for name, f := range map[string]struct {
		age  func(*sim.World)
		want []string
	}{
		"some are due": {expireSoon, []string{"kubelet w-1", "renew cp-2", "readmit cp-2", "renew cp-3", "readmit cp-3"}},
		"all have expired": {scenario.ExpireCertificates, []string{"certificates cp-1", "certificates cp-2", "certificates cp-3", "kubelet cp-1", "kubelet cp-2", "kubelet cp-3", "revive ",
			"renew cp-1", "renew cp-2", "renew cp-3"}},
		"nothing": {func(*sim.World) {}, nil},
	} {
		start := scenario.ModifiedState(t, clusters.Prod(), f.age)
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				before := w.Snapshot(nil)
				ctx := w.Begin(t.Context(), nil)
				sess := session.Connect(ctx, c, "", w.Dial)
				defer sess.Close()
				plan, err := renew.Workflow(renew.Options{Within: scenario.Month}).Plan(ctx, sess, nil)
				if err != nil {
					t.Fatal(err)
				}
				var got []string
				for _, s := range plan.Steps {
					if s.State == phase.ToChange {
						got = append(got, s.Phase+" "+s.Host)
					}
				}
				for _, want := range f.want {
					if !slices.Contains(got, want) {
						t.Errorf("%q is not in %q", want, got)
					}
				}
				if f.want == nil && len(got) > 0 {
					t.Errorf("got %q", got)
				}
				if w.Snapshot(nil) != before {
					t.Error("a plan changed something")
				}
			})
		})
	}
}

func TestRenewRefuses(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), expireSoon)
	for name, row := range map[string]struct {
		change func(*sim.World)
		want   string
	}{
		"a member is down": {func(w *sim.World) {
			w.Host("cp-1").EtcdDown = true
			w.Host("cp-1").Units["kubelet.service"].Active = false
		}, "cp-1"},
		"a host has no ownership marker": {func(w *sim.World) { delete(w.Host("cp-1").Files, layout.MarkerFile) }, "cp-1 is not part of a running cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				row.change(w)
				before := serials(w, c)["cp-2 /etc/kubernetes/pki/etcd/peer.crt"]
				_, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month}, nil)
				if err == nil || !strings.Contains(err.Error(), row.want) {
					t.Errorf("error %v, wanted %q", err, row.want)
				}
				if serials(w, c)["cp-2 /etc/kubernetes/pki/etcd/peer.crt"] != before {
					t.Error("cp-2 was renewed, although the others cannot keep quorum")
				}
				if out := w.Drained(); len(out) > 0 {
					t.Errorf("still drained: %q", out)
				}
			})
		})
	}
}

// The run renews expired files, which a restore needs. It restarts nothing, because that would
// cause an outage.
func TestRenewOfTwoMasters(t *testing.T) {
	t.Parallel()
	three := clusters.Prod()
	two := scenario.WithoutHosts(three, []string{"cp-3"})
	for _, row := range []struct {
		name string
		age  func(*sim.World)
		want string
		made bool
	}{
		{"one is due", func(w *sim.World) { w.Host("cp-2").Expire(time.Now().Add(24*time.Hour), "etcd-peer") }, "needs three masters or more, the cluster has 2", false},
		{"all have expired", func(w *sim.World) {
			for _, name := range []string{"cp-1", "cp-2"} {
				w.Host(name).Expire(time.Now().Add(-time.Minute))
			}
		}, "the certificates are new, but some processes have not loaded them", true},
	} {
		start := scenario.ModifiedState(t, two, row.age)
		t.Run(row.name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				c := scenario.WithoutCA(two)
				w := start.World(t, c)
				w.Slow = true
				before := w.Snapshot(nil)
				if _, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month}, nil); err == nil || !strings.Contains(err.Error(), row.want) {
					t.Errorf("error %v, want %q", err, row.want)
				}
				if changed := w.Snapshot(nil) != before; changed != row.made {
					t.Errorf("changed: %t", changed)
				}
				for _, h := range scenario.CertificatesOf(t.Context(), w, c).Hosts {
					for _, cert := range h.Certificates {
						if cert.State == certs.Expired {
							t.Errorf("%s: %s has expired", h.Name, cert.File)
						}
					}
				}
			})
		})
	}
}
