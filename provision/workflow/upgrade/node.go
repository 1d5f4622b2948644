package upgrade

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

var stagedFunctions = shell.Script(scripts, "upgrade/staged.sh", nil)
var markUpgradeScript = shell.Script(scripts, "upgrade/mark.sh", shell.Values{"UPGRADE_MARKER_FILE": layout.UpgradeMarkerFile})

// runtimeBinaries require a containerd restart when they change.
var runtimeBinaries = []string{"containerd", "containerd-shim-runc-v2", "runc"}

// reconfigureRuntime updates the node's configuration files. It returns "restart" if the
// script must restart containerd for new binaries, otherwise "keep".
func (u *clusterUpgrade) reconfigureRuntime(ctx context.Context, ih inventory.Host) (string, error) {
	h := u.On(ih.Name)
	if err := hostfiles.KeepCopy(ctx, h, kubehost.KubeletConfig); err != nil {
		return "", err
	}
	if u.UsesOurKubelet(ih) && u.rollout == nil { // the script reloads systemd
		return "keep", hostfiles.Put(ctx, h, hostfiles.FromTemplates([]templates.File{templates.OurKubelet()}))
	}
	p := node.Configure(u.Kit, ih)
	done, err := p.Done(ctx)
	if err == nil && !done {
		err = p.Do(ctx)
	}
	if err != nil {
		return "", err
	}
	outdated, err := u.binariesToReplace(ctx, ih)
	for _, item := range outdated {
		if slices.Contains(runtimeBinaries, path.Base(item.Dest)) {
			return "restart", err
		}
	}
	return "keep", err
}

// imagesPresent checks that a host still has the images just before its upgrade. A kubelet
// that is low on disk space deletes unused images.
func (u *clusterUpgrade) imagesPresent(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the images on " + ih.Name, Run: func(ctx context.Context) error {
		missing, err := node.MissingImages(ctx, u.Kit, ih, u.optionalImages()...)
		if err == nil && len(missing) == 0 && u.takesEtcdStep && ih.Role == inventory.RoleControlPlane {
			missing, err = node.MissingImages(ctx, u.onward[0].Kit, ih, bundle.PurposeEtcdStep)
		}
		if err != nil || len(missing) == 0 {
			return err
		}
		var names []string
		for _, item := range missing {
			names = append(names, item.Images...)
		}
		return phase.Final(&failure.ConflictError{
			What: fmt.Sprintf("%s had %s when this run began, but they are gone", ih.Name, strings.Join(names, ", ")),
			Why:  "a kubelet deletes unused images when its disk is more than 85 % full; an operator may also have deleted them",
			Run:  "see `df -h /var/lib/containerd` on " + ih.Name + ", then run the same command again: it imports them once more",
		})
	}}
}

// kubeletAtVersion checks that a Node reports kubelet version to.
func (u *clusterUpgrade) kubeletAtVersion(ih inventory.Host, to string) phase.Check {
	return phase.Check{Name: "the kubelet of " + ih.Name + " to report " + to, Run: u.WithAPI(func(ctx context.Context, client *kube.Client) error {
		return client.KubeletHasVersion(ctx, ih.Name, to)
	})}
}

// versionChange formats a version change, or the single version if it is unchanged.
func versionChange(is, to string) string {
	if is == to {
		return to
	}
	return is + " -> " + to
}

// explainConfigure returns the plan's entries of reconfigureRuntime. apply has steps of its own for them.
func (u *clusterUpgrade) explainConfigure(ctx context.Context, ih inventory.Host) ([]phase.Change, error) {
	if u.rollout != nil {
		return nil, nil
	}
	return node.ExplainConfigure(ctx, u.Kit, ih)
}
