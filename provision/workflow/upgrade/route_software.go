package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/provision/step/node"
)

// stop is the software for a minor on the way.
type stop struct {
	version string
	bundle  string // "" if it comes from upstream
}

// CheckVia rejects an Options.Via that names no software for minors before the cluster's target.
func CheckVia(c *inventory.Cluster, via []string) error {
	_, err := namedStops(c, via)
	return err
}

// namedStops returns the stops of Options.Via by their minor.
func namedStops(c *inventory.Cluster, via []string) (map[int]stop, error) {
	to, err := release.Parse(c.Spec.Kubernetes.Version)
	if err != nil {
		return nil, err
	}
	stops := map[int]stop{}
	var errs []error
	for _, name := range via {
		s, err := namedStop(c.Spec.Software.Source, name)
		v, _ := release.Parse(s.version)
		switch {
		case err != nil:
			errs = append(errs, err)
		case v.Minor >= to.Minor:
			errs = append(errs, fmt.Errorf("%s is not of a minor before the target, %s", v, to))
		case stops[v.Minor] != stop{}:
			errs = append(errs, fmt.Errorf("%s and %s are of the same minor", stops[v.Minor].version, v))
		default:
			stops[v.Minor] = s
		}
	}
	return stops, phase.Join(errs...)
}

func namedStop(source inventory.SoftwareSource, name string) (stop, error) {
	switch source {
	case inventory.SourceBundle:
		b, err := bundle.Open(name)
		if err != nil {
			return stop{}, err
		}
		defer func() { _ = b.Close() }() // it was only read
		return stop{version: b.Manifest().KubernetesVersion, bundle: name}, nil
	case inventory.SourceUpstream:
		if choice, err := upstream.ParseChoice(name); err == nil && choice.Exact() {
			return stop{version: string(choice)}, nil
		}
		return stop{}, fmt.Errorf("%q is not the version of a release, like v1.36.8; a bundle works only if the target comes from one, too", name)
	}
	return stop{}, fmt.Errorf("software source %s has one version at a time; upgrade by one minor after the other", source)
}

// standing is how far a cluster has come.
type standing struct {
	masters    release.Version // the oldest API server
	configured release.Version // of kubeadm-config, which a step writes after its masters
	workers    []release.Version
}

// minorsBefore returns the minors that a cluster must pass before to. unfinished is set if the first
// is the masters' own: its step was interrupted, or some worker must catch up before they go on.
func (s standing) minorsBefore(to release.Version) (minors []int, unfinished bool) {
	if to.Major != s.masters.Major || to.Minor <= s.masters.Minor {
		return nil, false
	}
	next := release.Version{Major: to.Major, Minor: s.masters.Minor + 1}
	unfinished = s.configured.Minor < s.masters.Minor || slices.ContainsFunc(s.workers, func(v release.Version) bool { return !next.Supports(v) })
	if unfinished {
		minors = append(minors, s.masters.Minor)
	}
	for minor := next.Minor; minor < to.Minor; minor++ {
		minors = append(minors, minor)
	}
	return minors, unfinished
}

// stepsOnTheWay returns the steps before the last, with their software. It returns none if that
// cannot be had; the check of the version skew then says what is missing.
func (u *clusterUpgrade) stepsOnTheWay(ctx context.Context) (steps []*clusterUpgrade, err error) {
	to, err := release.Parse(u.Cluster.Spec.Kubernetes.Version)
	masters, unknown := release.Parse(u.progress().actsAs)
	if err != nil || unknown != nil || to.Minor <= masters.Minor || u.Bundle == nil {
		return nil, err
	}
	named, err := namedStops(u.Cluster, u.Via)
	if err != nil || len(named) == 0 && u.Cluster.Spec.Software.Source == inventory.SourceBundle {
		return nil, err
	}
	now, err := u.standing(ctx, masters)
	if err != nil {
		return nil, err
	}
	minors, unfinished := now.minorsBefore(to)
	for i, minor := range minors {
		s, err := u.stopAt(ctx, release.Version{Major: to.Major, Minor: minor}, named)
		switch {
		case err != nil:
			return nil, err
		case s == stop{} && unfinished && i == 0: // the next step may do without it
			continue
		case s == stop{}:
			return nil, refuse([]release.Problem{{
				What: fmt.Sprintf("there is no bundle of v%d.%d, which lies between %s and %s", to.Major, minor, masters, to),
				Why:  "the masters must pass every minor; upstream does not test skipping one",
				Run:  "the same command with one more --via, which names that bundle",
			}})
		}
		step, err := u.stepTo(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("%s, on the way to %s: %w", s.version, to, err)
		}
		steps = append(steps, step)
	}
	return steps, nil
}

func (u *clusterUpgrade) standing(ctx context.Context, masters release.Version) (standing, error) {
	s := standing{masters: masters, configured: masters}
	running, _, err := u.clusterConfigs(ctx)
	if v, unknown := release.Parse(running.version); unknown == nil {
		s.configured = v
	}
	for _, ih := range u.Remaining(u.Cluster.Workers()) {
		if v, unknown := release.Parse(u.nodes[ih.Name].kubelet); unknown == nil {
			s.workers = append(s.workers, v)
		}
	}
	return s, err
}

// stopAt chooses the release of a minor. One that a master already runs goes before upstream's newest,
// which may have changed since the run that is resumed.
func (u *clusterUpgrade) stopAt(ctx context.Context, minor release.Version, named map[int]stop) (stop, error) {
	if s, found := named[minor.Minor]; found || u.Cluster.Spec.Software.Source != inventory.SourceUpstream {
		return s, nil
	}
	var running []release.Version
	for _, ih := range u.Cluster.ControlPlanes() {
		if v, err := release.Parse(u.nodes[ih.Name].manifests["kube-apiserver"]); err == nil && v.Minor == minor.Minor {
			running = append(running, v)
		}
	}
	if len(running) > 0 {
		return stop{version: slices.MaxFunc(running, release.Version.Compare).String()}, nil
	}
	fetcher, err := inputs.Upstream(u.Session)
	if err != nil {
		return stop{}, err
	}
	version, err := fetcher.Resolve(ctx, upstream.Choice("v"+minorOf(minor)))
	return stop{version: version}, err
}

// stepTo returns the upgrade to a stop. The inventory's settings must suit that version, too.
func (u *clusterUpgrade) stepTo(ctx context.Context, to stop) (*clusterUpgrade, error) {
	s := u.Only(func(inventory.Host) bool { return true })
	s.Cluster.Spec.Kubernetes.Version, s.Cluster.Spec.Software.Bundle = to.version, to.bundle
	if err := phase.Join(inputs.ValidateRendered(s), inventory.Join(inputs.StrictIssues(s)...)); err != nil {
		return nil, err
	}
	return newUpgrade(ctx, s, u.Options)
}

// unread returns the same upgrade, with its software, before it has read the cluster.
func (u *clusterUpgrade) unread() *clusterUpgrade {
	return upgradeWith(&node.Kit{Session: u.Session, Bundle: u.Bundle, Upgrades: true}, u.Options)
}

// readProxyVersion leaves the version empty if there is no kube-proxy.
func (u *clusterUpgrade) readProxyVersion(ctx context.Context, client *kube.Client) error {
	is, err := client.Addon(ctx, kube.KubeProxy)
	if apierrors.IsNotFound(err) {
		return nil
	}
	u.proxyVersion = tagOf(is.Image)
	return err
}

// takeEtcdStepAlong gives this step the patch of etcd that the next one would first have to
// restart every master for.
func (u *clusterUpgrade) takeEtcdStepAlong(ctx context.Context) (err error) {
	next := u.onward[0]
	own, _ := release.ParseEtcd(u.ImageTag("etcd"))
	then, _ := release.ParseEtcd(next.ImageTag("etcd"))
	if !release.BelowEtcdFloor(own, then) {
		return nil
	}
	if next.Cluster.Spec.Software.Source == inventory.SourceUpstream {
		if next.Bundle, err = inputs.SoftwareWithEtcdStep(ctx, next.Session); err != nil {
			return err
		}
	}
	settings := u.Cluster.Spec.Kubeadm.ClusterConfiguration
	chosen := slices.ContainsFunc([]string{"imageRepository", "etcd.local.imageRepository", "etcd.local.imageTag"}, func(field string) bool {
		return node.SettingAt(settings, field) != ""
	})
	if image := next.etcdStepImage(); image != "" && !chosen {
		u.Cluster.Spec.Kubeadm.ClusterConfiguration, u.takesEtcdStep = withSetting(settings, "etcd.local.imageTag", tagOf(image)), true
	}
	return nil
}

// withSetting returns a copy of raw settings that has one more.
func withSetting(settings map[string]any, path, value string) map[string]any {
	with := map[string]any{}
	maps.Copy(with, settings)
	key, rest, nested := strings.Cut(path, ".")
	if with[key] = value; nested {
		inner, _ := settings[key].(map[string]any)
		with[key] = withSetting(inner, rest, value)
	}
	return with
}

// importNextEtcd brings the masters the next step's images, which include the etcd of takeEtcdStepAlong.
func (u *clusterUpgrade) importNextEtcd() []phase.Stage {
	if !u.takesEtcdStep {
		return nil
	}
	return []phase.Stage{phase.InSequence(u.Cluster.ControlPlanes(), func(ih inventory.Host) phase.Phase {
		p := node.ImagesWith(u.onward[0].Kit, ih, bundle.PurposeEtcdStep)
		p.Name = "next-" + p.Name
		return p
	})}
}
