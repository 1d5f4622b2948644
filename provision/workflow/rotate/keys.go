package rotate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
)

// KeyOptions configure a run that replaces a key.
type KeyOptions struct {
	Finish bool // drop the old key
	// IgnoreOldTokens drops the service accounts' old key although tokens may need it.
	IgnoreOldTokens bool
}

// keyKind is what differs between the keys that can be replaced.
type keyKind struct {
	keyring.Kind
	verb, name                  string
	beginCommand, finishCommand string
	// flags must each name one file, by component.
	flags []keyFlag
	// loaded reports whether an API server runs with its host's files. It is true if it cannot tell.
	loaded func(context.Context, *kube.Client, host.Reader) (bool, error)
	byHand string // upstream's procedure
	// begin and finish return the stages of the two runs.
	begin, finish func(context.Context, *keyRotation) ([]phase.Stage, error)
}

type keyFlag struct{ component, name, file string }

// keyRotation is one run that replaces a key. The masters go through three rings, one restart each:
// they accept the new key, they use it, and they drop the old one. No master takes a step before
// all have taken the one before, so each can always read what the others write.
type keyRotation struct {
	*node.Kit
	KeyOptions
	keyKind
	shared   *rotation // for the steps that it has in common with a rotation of the CAs
	masters  []keyHolder
	steps    []keyring.Ring
	restarts []phase.Stage
	// restartsDue means that the API servers do not run with the last step yet.
	restartsDue bool
}

// keyHolder is a master as the run found it.
type keyHolder struct {
	name     string
	ring     keyring.Ring
	pods     staticpod.Master
	retired  []keyring.Key // the keys for Secrets that finished rotations have dropped
	unloaded bool          // its API server runs with other keys than its files have
}

func (k keyKind) workflow(o KeyOptions) session.Workflow {
	return node.OnRunningCluster(k.verb, func(ctx context.Context, kit *node.Kit) ([]phase.Stage, error) {
		if err := requireRestartable(ctx, kit, kit.Cluster.ControlPlanes()); err != nil {
			return nil, err
		}
		r := &keyRotation{Kit: kit, KeyOptions: o, keyKind: k, shared: &rotation{Kit: kit}}
		if err := r.survey(ctx); err != nil {
			return nil, err
		}
		switch {
		case !o.Finish:
			return k.begin(ctx, r)
		case r.settled(): // an interrupted run may have left the last master stopped or drained
			return r.restarts, nil
		}
		return k.finish(ctx, r)
	})
}

// target is the key that stays.
func (r *keyRotation) target() keyring.Key { return r.steps[len(r.steps)-1].Current }

// settled reports whether no master has a second key.
func (r *keyRotation) settled() bool {
	return !slices.ContainsFunc(r.masters, func(m keyHolder) bool { return !m.ring.Settled() })
}

// dropping reports whether a master has dropped the old key already.
func (r *keyRotation) dropping() bool {
	return r.Finish && slices.ContainsFunc(r.masters, func(m keyHolder) bool { return m.ring.Settled() })
}

func (r *keyRotation) survey(ctx context.Context) (err error) {
	if err := phase.Join(r.shared.requireWholeCluster(), r.requireAllMasters(ctx)); err != nil {
		return err
	}
	if r.masters, err = r.readMasters(ctx); err != nil {
		return err
	}
	if r.steps, err = r.keyKind.steps(r.masters, r.Finish); err != nil {
		return err
	}
	for i := range r.steps {
		stages, err := r.rollOut(ctx, i)
		if err != nil {
			return err
		}
		r.restarts = append(r.restarts, stages...)
	}
	return nil
}

func (r *keyRotation) requireAllMasters(ctx context.Context) error {
	for _, m := range r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).Members {
		if m.Ghost {
			return &failure.ConflictError{
				What: "etcd has a member that the inventory lacks: " + m.Name + " at " + m.PeerURL,
				Why:  "an API server on that host would not get the new key",
				Run:  "add it to the inventory; ha-install etcd members INVENTORY shows all members",
			}
		}
	}
	return nil
}

func (r *keyRotation) readMasters(ctx context.Context) ([]keyHolder, error) {
	all, err := session.Gather(ctx, r.Session, r.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) (m keyHolder, err error) {
		m.name = ih.Name
		if m.pods, err = staticpod.Read(ctx, h, ih); err != nil {
			return m, err
		}
		if err := r.requireOwnFiles(m); err != nil {
			return m, err
		}
		if m.ring, err = r.Read(ctx, h); errors.Is(err, keyring.ErrForeign) {
			return m, r.notOurs(r.flags[0].file + ": " + err.Error())
		} else if err != nil {
			return m, err
		}
		m.retired, _ = keyring.Retired(ctx, h)                               // without them, a second key counts as a rotation to resume
		m.unloaded = errors.Is(r.runsWithItsFiles(ih).Run(ctx), errUnloaded) // one that is down loads them when it starts
		return m, nil
	})
	return slices.SortedFunc(maps.Values(all), func(a, b keyHolder) int { return strings.Compare(a.name, b.name) }), err
}

func (r *keyRotation) requireOwnFiles(m keyHolder) error {
	for _, f := range r.flags {
		if _, there := m.pods.Manifests[f.component]; !there {
			return fmt.Errorf("%s is missing or damaged\nrun: ha-install status INVENTORY", staticpod.Path(f.component))
		}
		if !slices.Equal(m.flag(f.component, f.name), []string{f.file}) {
			return r.notOurs(fmt.Sprintf("%s does not run with just --%s=%s", f.component, f.name, f.file))
		}
	}
	return nil
}

func (k keyKind) notOurs(why string) error {
	return &failure.ConflictError{What: "ha-install cannot replace this cluster's " + k.name, Why: why, Run: "replace the key by hand, as in " + k.byHand}
}

// flag returns the values of a flag in a component's manifest.
func (m keyHolder) flag(component, name string) (values []string) {
	for _, c := range m.pods.Manifests[component].Pod.Spec.Containers[:1] {
		for _, arg := range slices.Concat(c.Command, c.Args) {
			if flag, value, _ := strings.Cut(arg, "="); strings.ReplaceAll(flag, "_", "-") == "--"+name {
				values = append(values, value)
			}
		}
	}
	return values
}

var errUnloaded = errors.New("it runs with other keys than its files have")

func (r *keyRotation) runsWithItsFiles(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the API server of " + ih.Name + " to load its keys", Run: r.WithAPIOf(ih, func(ctx context.Context, client *kube.Client) error {
		loaded, err := r.loaded(ctx, client, r.On(ih.Name))
		if err == nil && !loaded {
			return errUnloaded
		}
		return err
	})}
}

// rollOut returns the turns that give every master the ring of a step.
func (r *keyRotation) rollOut(ctx context.Context, step int) ([]phase.Stage, error) {
	ring, files := r.steps[step], map[string][]host.File{}
	for _, m := range r.masters {
		if step > 0 || m.unloaded || !m.ring.Equal(ring) {
			files[m.name], r.restartsDue = hostfiles.FromTemplates(r.Files(ring)), true
		}
	}
	text := "the new key is used, and the old one still accepted"
	if ring.HasNext() {
		text = "a new key is accepted, but not used yet"
	} else if ring.Settled() {
		text = "only the current key is accepted"
	}
	stages, err := controlplane.Rollout{
		Files: files,
		Explain: func(f host.File) phase.Change {
			return phase.Change{Kind: phase.ChangeSecret, Name: f.Path, Text: text, Withheld: phase.WithheldSecret}
		},
		Gate: func(ih inventory.Host) []phase.Check { return []phase.Check{r.runsWithItsFiles(ih)} },
	}.Stages(ctx, r.Kit)
	for _, s := range stages {
		for i := range s.Phases {
			s.Phases[i].Name += strings.Repeat("-again", step) // plans and journals know a phase by its name
		}
	}
	return stages, err
}

// advise is the last stage of a run.
func (r *keyRotation) advise(lines func(context.Context) ([]string, error)) phase.Stage {
	return phase.One(r.shared.advise(func(ctx context.Context, _ *rotation) ([]string, error) { return lines(ctx) }))
}

// firstFew joins the first of many names.
func firstFew(names []string, separator string) string {
	const most = 10
	if len(names) > most {
		names = append(names[:most:most], fmt.Sprint("and ", len(names)-most, " more"))
	}
	return strings.Join(names, separator)
}
