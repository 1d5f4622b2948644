package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates/timing"
)

// rollout brings changed settings with the steps of upgrade. It follows apply's own steps, which repair the cluster,
// join masters and prepare the balancers. Only a rollout that has left a node down precedes them.
type rollout struct {
	*node.Kit
	options Options

	found   *upgrade.Rollout // nil for a new cluster, and if it could not be read
	unknown error
	first   phase.List // its steps, if it goes first
}

// survey starts to read the settings, and returns the function that waits for them.
func (r *rollout) survey(ctx context.Context) func(map[string]*corev1.Node) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		ctx, cancel := timing.WithTimeout(phase.Reusing(ctx), r.ScaleTimeout(surveyNodesLimit), timing.SurveyTrips)
		defer cancel()
		r.found, r.unknown = r.read(ctx)
	}()
	return func(byName map[string]*corev1.Node) {
		<-done
		if r.unknown == nil && len(byName) == 0 {
			r.unknown = errNoNodes
		}
		if r.unknown != nil {
			r.found = nil
			return
		}
		var nodes []corev1.Node
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			nodes = append(nodes, *byName[name])
		}
		r.found.Consider(nodes)
	}
}

var errNoNodes = errors.New("the API lists no Node")

// read leaves the backup on the masters: a pipeline's files disappear, and a saved plan must name no local path.
func (r *rollout) read(ctx context.Context) (*upgrade.Rollout, error) {
	seal, err := backup.SealFor(r.Cluster.Spec.Backup.Recipients, "", "")
	if err != nil {
		return nil, err
	}
	o := r.options.Rollout
	o.Workloads, o.Backup = r.options.Workloads, snapshot.Options{Directory: r.Path("backups"), Seal: seal, LeaveOnMasters: true}
	return upgrade.ReadRollout(ctx, r.Kit, o)
}

// readAgain is for a cluster that has changed since the survey, or was too slow for it.
func (r *rollout) readAgain(ctx context.Context) error {
	nodes, err := session.FetchNodes(ctx, r.Session)
	if err != nil {
		return err
	}
	found, err := r.read(phase.Reusing(ctx))
	if err != nil {
		return fmt.Errorf("compare the cluster's settings with the inventory: %w", err)
	}
	found.Consider(nodes)
	r.found = found
	return nil
}

func (r *rollout) due() bool { return r.found != nil && r.found.Due() }

// resume decides whether the rollout goes first. The gatekeeper takes a node in the middle of its turn for an interrupted upgrade.
func (r *rollout) resume(ctx context.Context) (err error) {
	others := r.Admission().Found
	others.Findings = slices.DeleteFunc(slices.Clone(others.Findings), func(f gatekeeper.Finding) bool { return f.State == gatekeeper.Upgrade })
	if r.found == nil || !r.found.GoesFirst() || len(bareMasters(r.Kit)) > 0 || gatekeeper.Admit("apply", others).Limit != nil {
		return nil
	}
	r.first, err = r.stages(ctx)
	return err
}

// stages lets no further worker drop out: a change stops at the first host that it harms.
func (r *rollout) stages(ctx context.Context) (phase.List, error) {
	stages, err := r.found.Stages(ctx)
	r.EndDropouts()
	return stages, err
}

// run rolls out what differs after apply's own steps. changed says whether those have changed anything.
func (r *rollout) run(ctx context.Context, run *phase.Runner, changed bool) error {
	if r.found == nil && r.unknown == nil || r.Admission().Limit != nil {
		return nil
	}
	if changed || r.unknown != nil {
		ctx = phase.WithReadings(ctx)
		if err := r.Survey(ctx); err != nil {
			return err
		}
		if err := r.readAgain(ctx); err != nil {
			return err
		}
	}
	if text := r.found.Postponed(); text != "" {
		r.Postpone(text)
		run.Notify(text)
		if r.options.Postponed != nil {
			r.options.Postponed(text)
		}
	}
	if !r.found.Due() {
		return nil
	}
	stages, err := r.stages(ctx)
	if err != nil {
		return err
	}
	return run.Run(ctx, stages)
}

// preview returns the steps of run for a plan. While hosts have yet to join or be repaired, it only names the settings.
func (r *rollout) preview(ctx context.Context, repairsFirst bool) (phase.List, error) {
	if r.Admission().Limit != nil {
		return nil, nil
	}
	if r.unknown != nil && !repairsFirst {
		patient, cancel := timing.WithTimeout(ctx, r.ScaleTimeout(3*surveyNodesLimit), timing.SurveyTrips)
		defer cancel()
		r.unknown = r.readAgain(patient)
	}
	if r.unknown != nil {
		return foreseenRollout("any that differ from the inventory; the cluster did not tell"), nil
	}
	if r.found == nil {
		return nil, nil
	}
	r.Postpone(r.found.Postponed())
	_, bare := r.SplitByInService(r.Remaining(r.Cluster.Nodes()))
	switch {
	case !r.found.Due():
		return nil, nil
	case len(bare) > 0 || repairsFirst:
		return foreseenRollout(strings.Join(r.found.Fields(), ", ")), nil
	}
	return r.stages(ctx)
}

func foreseenRollout(settings string) phase.List {
	return phase.List{}.Step(phase.Phase{
		Name: "settings",
		Do:   func(context.Context) error { return fmt.Errorf("the rollout of %s was only planned", settings) },
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRestart, Name: "what reads changed settings, one node at a time", Text: settings,
		}),
	})
}
