package decay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// cureTimeout covers a pod's default grace period, and the start of its successor.
	cureTimeout = 90 * time.Second
	poll        = 500 * time.Millisecond
)

// Stages repairs the nodes that Find has named. First comes all that leaves pods running, then a new pod on each
// node, and only then what replaces pods. image is that of the new pod; "" if there is none.
func Stages(s *session.Session, found map[string]Finding, image string) []phase.Stage {
	var nodes, replacing []repair
	var names []string
	for _, ih := range s.Cluster.Nodes() {
		f, decayed := found[ih.Name]
		if !decayed {
			continue
		}
		nodes, names = append(nodes, repair{s, ih.Name}), append(names, ih.Name)
		if slices.ContainsFunc(f.Gaps, replacesPods) {
			replacing = append(replacing, repair{s, ih.Name})
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	stages := []phase.Stage{phase.InParallel(nodes, repair.inPlace), phase.One(Prove(s, image, names...))}
	// A node without its DNS pod asks those of the others.
	for batch := range slices.Chunk(replacing, max(1, len(s.Cluster.Nodes())/3)) {
		stages = append(stages, phase.InParallel(batch, repair.anew))
	}
	return stages
}

func replacesPods(g declared.LiveGap) bool { return g.Cure >= declared.ReplaceOwner }

// repair is that of one node.
type repair struct {
	*session.Session
	node string
}

func (r repair) inPlace() phase.Phase {
	return r.phase("repair-pod-network", func(f Finding) Finding {
		f.Gaps = slices.DeleteFunc(f.Gaps, replacesPods)
		if len(f.Gaps) > 0 { // they explain it, and the proof shows if they do not
			f.Failure = nil
		}
		return f
	})
}

func (r repair) anew() phase.Phase {
	return r.phase("replace-pods", func(f Finding) Finding {
		return Finding{Gaps: slices.DeleteFunc(f.Gaps, func(g declared.LiveGap) bool { return !replacesPods(g) })}
	})
}

func (r repair) phase(name string, part func(Finding) Finding) phase.Phase {
	return phase.With(phase.Phase{Name: name, Host: r.node}, phase.Work[Finding]{
		Read: session.FromAPI(r.Session, func(ctx context.Context, client *kube.Client) (Finding, error) {
			f, err := Examine(ctx, r.Session, client, r.node)
			return part(f), err
		}),
		Done: func(f Finding) bool { return !f.Any() },
		Do: func(ctx context.Context, f Finding) error {
			return r.WithAPI(func(ctx context.Context, client *kube.Client) error { return r.do(ctx, client, f) })(ctx)
		},
		Explain: func(_ context.Context, f Finding) ([]phase.Change, error) { return r.explain(f), nil },
	})
}

func (r repair) do(ctx context.Context, client *kube.Client, f Finding) error {
	if f.Failure != nil {
		phase.Tell(ctx, fmt.Sprintf("%s cannot start %s: %s", r.node, f.Failure.Pod, f.Failure.Words))
		if f.Failure.blamesAgent() {
			return r.restart(ctx, client, declared.Agent)
		}
		return system.RunAll(ctx, r.On(r.node), []string{"systemctl", "restart", "containerd.service"})
	}
	for i, g := range f.Gaps {
		phase.Tell(ctx, r.node+": "+g.Text)
		cured := slices.ContainsFunc(f.Gaps[:i], func(earlier declared.LiveGap) bool { return earlier.Cure == g.Cure && earlier.Owner == g.Owner })
		if cured {
			continue
		}
		if err := r.cure(ctx, client, g); err != nil {
			return err
		}
	}
	return r.await(ctx, "the repair of "+r.node+" to take effect", func(ctx context.Context, client *kube.Client) error {
		now, err := read(ctx, r.Session, client, r.node)
		if err != nil {
			return err
		}
		gaps, err := findGaps(ctx, r.Cluster, client, now, always) // an owner that has just restarted counts too
		if left := alsoIn(gaps[r.node], f.Gaps); len(left) > 0 {
			return errors.New(left[0].Text)
		}
		return err
	})
}

func (f Failure) blamesAgent() bool {
	return f.inNetwork() && !f.ForeignNetwork
}

func (r repair) explain(f Finding) (changes []phase.Change) {
	for _, g := range f.Gaps {
		changes = append(changes, r.explainCure(g))
	}
	if f.Failure != nil {
		name := "containerd"
		if f.Failure.blamesAgent() {
			name = daemonOf(r.Cluster, declared.Agent).title
		}
		changes = append(changes, phase.Change{Kind: phase.ChangeRestart, Name: name, Text: "new pods get no sandbox; running pods go on"})
	}
	return changes
}

func (r repair) await(ctx context.Context, what string, check func(context.Context, *kube.Client) error) error {
	limited, cancel := timing.WithTimeout(ctx, cureTimeout, timing.SurveyTrips)
	defer cancel()
	err := phase.Wait(limited, phase.Check{Name: what, Every: poll, Run: r.WithAPI(check)})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w\nrun: %s; as the last resort, %s", err, statusCommand, advice.Replace(r.node))
	}
	return err
}

var statusCommand = advice.New("ha-install status INVENTORY")

// AwaitDaemons waits until our pods run again on a node whose containers were ended, and have set it up.
func AwaitDaemons(s *session.Session, node string) phase.Phase {
	check := phase.Check{Name: "the pod network and DNS on " + node, Every: poll, Run: s.WithAPI(repair{s, node}.isSetUp)}
	return phase.Phase{Name: "pod-network", Host: node, Gate: []phase.Check{check}, GateTimeout: timing.RestartTimeout}
}

// isSetUp asks the host too, because the API still describes the ended pods for a while.
func (r repair) isSetUp(ctx context.Context, client *kube.Client) error {
	present := sets.New[declared.Owner]()
	for _, o := range allOwners {
		d := daemonOf(r.Cluster, o)
		pods, err := d.pods(ctx, client, r.node)
		switch p := pods[r.node]; {
		case err != nil:
			return err
		case p == nil:
		case !workload.Ready(p):
			return errors.New(d.title + ": " + kube.PodTrouble(p))
		default:
			present.Insert(o)
		}
	}
	now, err := read(ctx, r.Session, client, r.node)
	if err != nil {
		return err
	}
	if present.HasAll(declared.Agent, declared.DNS) && now.Hosts[r.node].Running == 0 {
		return errors.New("no pod has a sandbox yet")
	}
	gaps, err := findGaps(ctx, r.Cluster, client, now, always)
	if i := slices.IndexFunc(gaps[r.node], func(g declared.LiveGap) bool { return present.Has(g.Owner) }); i >= 0 {
		return errors.New(gaps[r.node][i].Text)
	}
	return err
}
