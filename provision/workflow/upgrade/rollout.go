package upgrade

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/safeguard"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// Rollout is the part of an upgrade that apply runs: it brings changed settings, and no software and no new default.
type Rollout struct {
	u          *clusterUpgrade
	stored     storedDifferences
	nodes      map[string]nodeDifference // of those in service
	unreadable error
	behind     []string // workers that are due, but whose kubelet has another version
	notReady   []string
}

// rolloutMark lies where an upgrade stages programs, and goes with them. It is a file, so the scripts find none in it.
const rolloutMark = stagingRoot + "/settings"

// ReadRollout compares the nodes in service and kubeadm's ConfigMaps with the inventory. k must have its survey.
func ReadRollout(ctx context.Context, k *node.Kit, o Options) (*Rollout, error) {
	r := &Rollout{u: upgradeWith(k, o)}
	r.u.rollout = r
	var storedErr error
	known := make(chan struct{})
	go func() {
		defer close(known)
		r.stored, storedErr = r.u.compareConfigMaps(ctx)
	}()
	stored := func() storedDifferences {
		<-known
		return r.stored
	}
	running, _ := k.SplitByInService(k.Connected(k.Remaining(k.Cluster.Nodes())))
	var err error
	r.nodes, err = session.Gather(ctx, k.Session, running, func(ctx context.Context, ih inventory.Host, _ host.Host) (nodeDifference, error) {
		return r.u.compareNode(ctx, ih, stored)
	})
	<-known
	if errors.Is(storedErr, errUnreadable) {
		r.unreadable, storedErr = storedErr, nil
	}
	return r, cmp.Or(storedErr, err)
}

// Consider adds what the Nodes report. It must precede the other methods.
func (r *Rollout) Consider(nodes []corev1.Node) {
	for _, n := range nodes {
		d, listed := r.nodes[n.Name]
		if !listed {
			continue
		}
		if kube.NodeState(&n) != "Ready" {
			r.notReady = append(r.notReady, n.Name)
		}
		if len(d.changed) > 0 && n.Status.NodeInfo.KubeletVersion != r.u.Cluster.Spec.Kubernetes.Version {
			r.behind = append(r.behind, n.Name)
		}
	}
}

// Fields names what the cluster lacks, without values, which may be secret.
func (r *Rollout) Fields() []string {
	all := slices.Concat(r.stored.cluster.changed, r.stored.kubelet.changed, r.stored.proxy.changed)
	for _, d := range r.nodes {
		all = append(all, d.changed...)
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

func (r *Rollout) anyNode(is func(name string, d nodeDifference) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(r.nodes)), func(name string) bool { return is(name, r.nodes[name]) })
}

// Due reports whether Stages has something to do, or to refuse.
func (r *Rollout) Due() bool {
	work := r.anyNode(func(name string, d nodeDifference) bool {
		return d.begun || len(d.changed) > 0 && !slices.Contains(r.behind, name)
	})
	stored := slices.Concat(r.stored.cluster.changed, r.stored.kubelet.changed, r.stored.proxy.changed)
	return (work || len(stored) > 0 || r.u.AcceptConfig) && r.obstacle() == ""
}

// Postponed returns the sentence that says what waits for another command, or "".
func (r *Rollout) Postponed() string {
	fields, next := r.Fields(), r.obstacle()
	if next == "" && len(r.behind) > 0 {
		next = "another version runs on " + strings.Join(slices.Sorted(slices.Values(r.behind)), ", ") + ", so run " + upgradeCommand
	}
	if r.unreadable != nil && len(fields) == 0 {
		fields = []string{"any change of spec.kubeadm"}
	}
	if next == "" || len(fields) == 0 {
		return ""
	}
	return gatekeeper.Unapplied(fields, next)
}

const upgradeCommand = "ha-install upgrade INVENTORY"

// ofUpgrade matches the fields that choose software, or that record which of ha-install's defaults the cluster has.
var ofUpgrade = regexp.MustCompile(`\.(imageTag|imageRepository)$|\.extraEnvs\[` + inventory.DefaultsVariable + `]`)

// obstacle says why apply cannot roll anything out, and what can.
func (r *Rollout) obstacle() string {
	c, found := r.u.Cluster, r.u.Admission().Found
	for _, f := range found.Findings {
		if f.State == gatekeeper.ReversibleUpgrade || gatekeeper.Row("upgrade")[f.State] == gatekeeper.Refuses {
			return f.Text
		}
	}
	ofMaster := func(ih inventory.Host) bool { return len(r.nodes[ih.Name].changed) > 0 || r.nodes[ih.Name].interrupted }
	restartsMasters := len(r.stored.cluster.changed)+len(r.stored.kubelet.changed) > 0 || slices.ContainsFunc(c.ControlPlanes(), ofMaster)
	switch {
	case r.unreadable != nil:
		return strings.Join(strings.Fields(r.unreadable.Error()), " ")
	case restartsMasters && !r.hasSpareMaster():
		return gatekeeper.WithoutSpareMaster(len(c.ControlPlanes()))
	case r.stored.version != c.Spec.Kubernetes.Version || slices.ContainsFunc(c.ControlPlanes(), r.isBehind):
		return "an upgrade is unfinished, so run " + upgradeCommand
	case slices.ContainsFunc(r.Fields(), ofUpgrade.MatchString):
		return "only an upgrade brings other images or defaults, so run " + upgradeCommand
	}
	return ""
}

func (r *Rollout) isBehind(ih inventory.Host) bool { return slices.Contains(r.behind, ih.Name) }

func (r *Rollout) hasSpareMaster() bool {
	return len(r.u.Cluster.ControlPlanes()) >= controlplane.MinMastersToHarden
}

// GoesFirst reports whether a rollout has left a node down, or in the middle of its turn. apply's own steps would
// only wait for that node.
func (r *Rollout) GoesFirst() bool {
	ofUpgrade := r.anyNode(func(_ string, d nodeDifference) bool { return d.upgrading || d.interrupted && !d.begun })
	interrupted := r.anyNode(func(_ string, d nodeDifference) bool { return d.interrupted })
	broken := r.anyNode(func(name string, d nodeDifference) bool {
		return d.begun && len(d.changed) > 0 && (d.down || slices.Contains(r.notReady, name))
	})
	if r.u.Admission().Has(gatekeeper.Upgrade) && !interrupted { // the masters differ in their versions
		return false
	}
	return (interrupted || broken) && !ofUpgrade && r.Due()
}

// Stages reads what runs on each node, and returns the upgrade's steps for the settings. All masters must be in service.
func (r *Rollout) Stages(ctx context.Context) (_ phase.List, err error) {
	u := r.u
	rejoin.GoOnWithoutBare(u.Kit, u.Cluster.Workers())
	if err := safeguard.BeforeUpgrade(ctx, u.Session); err != nil {
		return nil, err
	}
	if u.nodes, err = u.inspectNodes(ctx); err != nil {
		return nil, err
	}
	for _, ih := range u.Cluster.ControlPlanes() {
		if n := u.nodes[ih.Name]; n.inEtcdStep || !n.atVersion(u.Cluster.Spec.Kubernetes.Version) && !r.nodes[ih.Name].interrupted {
			return nil, &failure.ConflictError{
				What: "cannot roll out the changed settings", Why: ih.Name + " lacks a manifest, or runs another version", Run: upgradeCommand,
			}
		}
	}
	if err := u.decide(ctx); err != nil {
		return nil, err
	}
	return r.stages(), nil
}

func (r *Rollout) stages() phase.List {
	u, masters := r.u, r.u.Cluster.ControlPlanes()
	nodes, restarts := slices.Concat(masters, u.workers()), r.hasSpareMaster()
	return phase.List{}.
		Step(u.ready()).
		Step(u.rehearse()).
		Append(phase.InParallel(slices.DeleteFunc(slices.Clone(nodes), r.staysUnmarked), r.mark)).
		AppendWhen(r.GoesFirst(), phase.InSequence(nodes, u.importImages)). // otherwise apply has done that
		Step(node.EnsureSecrets(u.Kit)).
		Append(phase.InParallel(masters, u.saveKubernetesDir)).
		Step(u.backup()).
		Step(u.readmitHealthy()).
		AppendWhen(restarts, u.masterStages()...).
		Step(u.addon(kube.KubeProxy)).
		StepWhen(restarts, u.uploadConfig()).
		Step(node.DeleteLeftoverTokens(u.Session)).
		Append(u.workerStages()...).
		Step(controlplane.Verify(u.Kit)).
		Step(podnetwork.VerifyDataPath(u.Kit)).
		Append(phase.InParallel(nodes, r.unmark))
}

func (r *Rollout) staysUnmarked(ih inventory.Host) bool {
	return ih.Role == inventory.RoleWorker && len(r.nodes[ih.Name].changed) == 0 && !r.u.AcceptConfig
}

// mark tells the next apply that this rollout has to be finished, even if no setting differs any more.
func (r *Rollout) mark(ih inventory.Host) phase.Phase {
	h := r.u.On(ih.Name)
	return phase.Phase{
		Name: "stage", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			if len(r.Fields()) == 0 { // --accept-config may find nothing to overwrite
				if due, err := r.u.needsUpgrade(ctx, ih); !due || err != nil {
					return err == nil, err
				}
			}
			return system.Exists(ctx, h, rolloutMark)
		},
		Do: func(ctx context.Context) error {
			_, err := h.Upload(ctx, host.File{Path: rolloutMark, Mode: 0o600, Content: []byte("settings are being rolled out\n")})
			return err
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeFile, Name: rolloutMark, New: true, Text: "marks the rollout until its end"}),
	}
}

// unmark leaves the programs of an interrupted upgrade where they are.
func (r *Rollout) unmark(ih inventory.Host) phase.Phase {
	p := r.u.removeStaged(ih)
	if r.nodes[ih.Name].upgrading {
		p.Done = func(ctx context.Context) (bool, error) {
			marked, err := system.Exists(ctx, r.u.On(ih.Name), rolloutMark)
			return !marked, err
		}
		p.Do = system.Running(r.u.On(ih.Name), "rm", "-f", rolloutMark)
	}
	if remove := p.Do; ih.Role == inventory.RoleControlPlane {
		p.Do = func(ctx context.Context) error {
			if err := r.unmarkBackup(ctx, ih); err != nil {
				return err
			}
			return remove(ctx)
		}
	}
	return p
}

// unmarkBackup notes on a master that no rerun needs the backup. That cannot wait for the end of the run, because an apply
// that finds no rollout does not look at the backups, and a later rollout of the same settings would reuse this one.
func (r *Rollout) unmarkBackup(ctx context.Context, ih inventory.Host) error {
	store := onmasters.KeptStore(r.u.Cluster)
	masters, err := onmasters.Survey(ctx, r.u.Session, store)
	m, answered := masters.On(ih.Name)
	if !answered {
		return err
	}
	paths := m.Litter(store)
	for _, name := range slices.Sorted(maps.Keys(m.Marks)) {
		if m.Marks[name].Change == r.u.changeName() {
			paths = append(paths, onmasters.MarkFile(store, name))
		}
	}
	return ferry.Remove(ctx, m.Host, paths...)
}

// upToDate is that of an upgrade, for the settings alone.
func (r *Rollout) upToDate(ctx context.Context, ih inventory.Host) (bool, error) {
	if d := r.nodes[ih.Name]; len(d.changed) > 0 || d.interrupted || r.u.AcceptConfig && len(d.edited) > 0 {
		return false, nil
	}
	if ih.Role != inventory.RoleControlPlane || !r.hasSpareMaster() {
		return true, nil
	}
	edits, err := r.u.undoneEdits(ctx, ih)
	return len(edits) == 0, err
}

// keepsProxy reports whether kube-proxy differs from the inventory only by an edit, which stays.
func (r *Rollout) keepsProxy() bool {
	return len(r.stored.proxy.edited) > 0 && len(r.stored.proxy.changed) == 0 && !r.u.AcceptConfig
}

// editsStay refuses to overwrite an edit of a kubelet's or of kube-proxy's configuration without consent.
func (r *Rollout) editsStay() phase.Check {
	return phase.Check{Name: "the kubelets to have no edits", Run: func(ctx context.Context) error {
		var edits []string
		note := func(where string, d difference, written bool) {
			if written && len(d.edited) > 0 {
				edits = append(edits, where+" has other values for "+strings.Join(d.edited, ", "))
			}
		}
		note("the ConfigMap "+node.KubeProxyConfigMap.ConfigMap, r.stored.proxy, !r.keepsProxy())
		note("the ConfigMap "+node.KubeletConfigMap.ConfigMap, r.stored.kubelet, true)
		for _, ih := range slices.Concat(r.u.Cluster.ControlPlanes(), r.u.workers()) {
			due, err := r.u.needsUpgrade(ctx, ih)
			if err != nil {
				return err
			}
			note(ih.Name+": the kubelet's config.yaml", r.nodes[ih.Name].difference, due && !r.nodes[ih.Name].interrupted)
		}
		if len(edits) == 0 || r.u.AcceptConfig {
			return nil
		}
		return phase.Final(&failure.ConflictError{
			What: "settings were edited by hand, and the rollout would undo that", Why: strings.Join(edits, "\n     "),
			Run: "put the values to keep into the inventory; or " + r.u.consentCommand() + " to overwrite the edits",
		})
	}}
}

// consentCommand is the running command with the flag that lets it overwrite edits.
func (u *clusterUpgrade) consentCommand() string {
	if u.rollout != nil {
		return "ha-install apply --accept-config INVENTORY"
	}
	return "ha-install upgrade --accept-config INVENTORY"
}
