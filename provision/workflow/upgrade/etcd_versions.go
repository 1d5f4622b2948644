package upgrade

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/step/node"
)

// etcdStep is the intermediate version for members that are below release.EtcdFloor.
type etcdStep struct {
	image   string
	masters []inventory.Host // in order; empty if no member needs the step
}

// tagOf returns the tag of an image reference.
func tagOf(image string) string { return image[strings.LastIndex(image, ":")+1:] }

func (u *clusterUpgrade) needsEtcdStep() bool { return len(u.etcdStep.masters) > 0 }

// optionalImages returns the purposes of the bundle's optional images that this run needs.
func (u *clusterUpgrade) optionalImages() []string {
	if u.needsEtcdStep() {
		return []string{bundle.PurposeEtcdStep}
	}
	return nil
}

func (u *clusterUpgrade) importImages(ih inventory.Host) phase.Phase {
	return node.ImagesWith(u.Kit, ih, u.optionalImages()...)
}

// planEtcd rejects an etcd version that the members cannot reach, and plans the step.
func (u *clusterUpgrade) planEtcd(ctx context.Context, leader string) error {
	if u.rollout != nil {
		return nil
	}
	target, err := u.targetEtcd(ctx)
	if err != nil || target == "" {
		return err
	}
	if u.Cluster.Spec.Software.Source == inventory.SourceUpstream && u.etcdStepImage() == "" && mayNeedEtcdStep(u.nodes, target) {
		if u.Bundle, err = inputs.SoftwareWithEtcdStep(ctx, u.Session); err != nil {
			return err
		}
	}
	if u.etcdStep, err = decideEtcdStep(u.order, u.nodes, target, u.etcdStepImage()); err != nil {
		return err
	}
	members := map[string]string{}
	for name, n := range u.nodes {
		if tag, known := n.manifests["etcd"]; known {
			members[name] = tag
		}
	}
	for _, ih := range u.etcdStep.masters {
		members[ih.Name] = tagOf(u.etcdStep.image)
		// The step moves leadership to the master before the leader, which is then upgraded last.
		if last := len(u.order) - 1; last > 0 && ih.Name == leader && u.order[last].Name == leader {
			u.order[last-1], u.order[last] = u.order[last], u.order[last-1]
		}
	}
	if u.Bundle == nil { // a mirror may use its own tags, which reveal no version
		return nil
	}
	return refuse(release.EtcdUpgradeProblems(members, target))
}

// mayNeedEtcdStep reports whether a member is below the floor of target, or in the middle of the step.
func mayNeedEtcdStep(nodes map[string]nodeUpgradeState, target string) bool {
	to, _ := release.ParseEtcd(target) // an invalid tag has no floor
	for _, n := range nodes {
		if is, _ := release.ParseEtcd(n.manifests["etcd"]); n.inEtcdStep || release.BelowEtcdFloor(is, to) {
			return true
		}
	}
	return false
}

// targetEtcd returns the tag of the etcd that the cluster ends with, or "" if unknown.
func (u *clusterUpgrade) targetEtcd(ctx context.Context) (string, error) {
	pinned := node.SettingAt(u.Cluster.Spec.Kubeadm.ClusterConfiguration, "etcd.local.imageTag")
	if _, err := release.ParseEtcd(pinned); err == nil {
		return pinned, nil
	}
	if u.Bundle != nil || pinned != "" {
		return u.ImageTag("etcd"), nil
	}
	ih := u.order[0]
	if _, err := u.binariesToReplace(ctx, ih); err != nil { // only the new kubeadm knows
		return "", failure.OnHost(ih.Name, err)
	}
	out, err := u.On(ih.Name).Query(ctx, "kubeadm", "config", "images", "list", "--kubernetes-version", u.Cluster.Spec.Kubernetes.Version)
	_, rest, _ := strings.Cut(string(out), "/etcd:")
	tag, _, _ := strings.Cut(rest, "\n")
	return tag, failure.OnHost(ih.Name, err)
}

// etcdStepImage returns the bundle's image for the step, or "".
func (u *clusterUpgrade) etcdStepImage() string {
	if u.Bundle == nil {
		return ""
	}
	for _, item := range u.Bundle.For(inventory.RoleControlPlane) {
		if item.Purpose == bundle.PurposeEtcdStep {
			return item.Images[0]
		}
	}
	return ""
}

// decideEtcdStep selects the masters whose etcd is below the floor of target, or whose step
// was interrupted. It fails if a member is below the floor and image does not reach it.
func decideEtcdStep(order []inventory.Host, nodes map[string]nodeUpgradeState, target, image string) (etcdStep, error) {
	to, err := release.ParseEtcd(target)
	floor, needed := release.EtcdFloor(to)
	if err != nil || !needed { // release.EtcdUpgradeProblems reports invalid tags
		return etcdStep{}, nil
	}
	via, err := release.ParseEtcd(tagOf(image))
	usable := err == nil && via.Major == floor.Major && via.Minor == floor.Minor && via.Patch >= floor.Patch
	step := etcdStep{image: image}
	var below []string
	for _, ih := range order {
		n := nodes[ih.Name]
		is, _ := release.ParseEtcd(n.manifests["etcd"]) // zero if the manifest was lost
		old := release.BelowEtcdFloor(is, to)
		if old {
			below = append(below, ih.Name+": etcd "+n.manifests["etcd"])
		}
		if usable && (old || n.inEtcdStep && !n.interrupted && is.Minor < to.Minor) {
			step.masters = append(step.masters, ih)
		}
	}
	if usable || len(below) == 0 {
		return step, nil
	}
	least := strings.TrimPrefix(floor.String(), "v")
	return step, &failure.ConflictError{
		What: strings.Join(below, ", "),
		Why:  fmt.Sprintf("every member needs %s or later before the first one gets %s, and no bundle supplies an image for that step", least, target),
		Run: fmt.Sprintf("use a bundle from ha-install bundle create; or set spec.kubeadm.clusterConfiguration.etcd.local.imageTag to an image "+
			"that the hosts can pull (%s-0 or a later patch), run ha-install upgrade INVENTORY, remove the tag, and run it again", least),
	}
}
