package rotate

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
)

const (
	beginCommand  = "ha-install certs rotate-ca INVENTORY"
	finishCommand = "ha-install certs rotate-ca --finish INVENTORY"
)

// survey finds or creates the rotation, and decides which files to replace. It leaves r.cas nil
// if there is nothing to finish.
func (r *rotation) survey(ctx context.Context) (err error) {
	if err := r.requireWholeCluster(); err != nil {
		return err
	}
	if r.cas, err = r.readRecords(ctx); err != nil {
		return err
	}
	if r.cas == nil && r.Finish {
		return nil
	}
	if r.resumesFinish = r.cas != nil && r.cas.Finishing; !r.resumesFinish { // an interrupted finish has done its harm, and must end
		if err := r.requireNobodyLeftOut(ctx); err != nil {
			return err
		}
	}
	switch {
	case r.cas == nil:
		const run = "ha-install migrate endpoint INVENTORY, then the same command again"
		if err := rejoin.RequireEndpointName(ctx, r.Session, "no name can be added during a rotation", run); err != nil {
			return err
		}
		r.cas, err = r.newRotation(ctx)
	case !r.Finish:
		err = r.requireResumable()
	case !r.cas.Finishing:
		err = r.requireReadyToFinish(ctx)
		r.cas.Finishing = true
	}
	if err != nil {
		return err
	}
	r.Secrets = &node.Secrets{CA: r.cas.Next} // what the balancers trust in the end
	if r.files, err = r.filesToReplace(ctx); err != nil {
		return err
	}
	if r.mustBeReady, err = r.untouchedWorkers(ctx); err != nil {
		return err
	}
	r.restarts, err = controlplane.Rollout{Files: r.files, Explain: explainFile}.Stages(ctx, r.Kit)
	return err
}

func (r *rotation) requireWholeCluster() error {
	if err := controlplane.RequireSpareMaster(r.Session, "a rotation"); err != nil {
		return err
	}
	return rejoin.RequireJoined(r.Kit, "a rotation does not join hosts", "ha-install apply INVENTORY, or remove them from the inventory")
}

// readRecords returns the masters' rotation, or nil. Unlike the gatekeeper, it fails for a damaged record.
func (r *rotation) readRecords(ctx context.Context) (*pki.Rotation, error) {
	return r.Admission().Rotation, r.Each(ctx, r.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		_, err := state.RotationRecord.Read(ctx, h)
		return err
	})
}

// newRotation makes successors for the CA set that all masters share, however soon it expires.
func (r *rotation) newRotation(ctx context.Context) (*pki.Rotation, error) {
	var old *pki.CASet
	masters := r.Cluster.ControlPlanes()
	for _, ih := range masters {
		own, err := pki.LoadAtAnyAge(func(name string) ([]byte, error) {
			return r.On(ih.Name).ReadFile(ctx, path.Join(kubehost.PKIDir, name))
		})
		if err != nil {
			return nil, failure.OnHost(ih.Name, err)
		}
		if old == nil {
			old = own
		} else if err := node.RequireSameSecrets(masters[0].Name, ih.Name, &node.Secrets{CA: old}, &node.Secrets{CA: own}); err != nil {
			return nil, node.NamingTheOdd(ctx, r.Session, err)
		}
	}
	var given func(string) ([]byte, error)
	if r.From != "" {
		given = r.readGiven
	}
	cas, err := pki.NewRotation(old, given, time.Now())
	if err != nil {
		return nil, &failure.ConflictError{
			What: "the CAs cannot be replaced", Why: strings.TrimSpace(err.Error()),
			Run: "ha-install certs rotate-ca --help, which says what the old and the new CAs need",
		}
	}
	return cas, nil
}

func (r *rotation) readGiven(name string) ([]byte, error) {
	return usertext.ReadFile(path.Join(r.From, name), usertext.PEM)
}

// requireResumable refuses to go back to the first run, and to change the new CAs midway.
func (r *rotation) requireResumable() error {
	if r.cas.Finishing {
		return &failure.ConflictError{What: "a run with --finish was interrupted", Why: "some hosts may trust only the new CAs", Run: finishCommand}
	}
	if r.From == "" {
		return nil
	}
	given, err := r.readGiven(pki.CACert)
	if err == nil && !r.cas.LeadsTo(given) {
		err = &failure.ConflictError{
			What: "a rotation to other CAs than those in " + r.From + " is under way",
			Why:  "certificates of those CAs may be in use",
			Run:  beginCommand + ", then " + finishCommand + "; then rotate again",
		}
	}
	return err
}

// requireReadyToFinish refuses while something that we can see depends on the old CAs.
func (r *rotation) requireReadyToFinish(ctx context.Context) error {
	files, err := r.filesToReplace(ctx)
	if err != nil {
		return err
	}
	if len(files) > 0 {
		return &failure.ConflictError{
			What: "certificates of the old CAs are in use on " + strings.Join(slices.Sorted(maps.Keys(files)), ", "),
			Why:  "the first run was interrupted, or a host has joined, renewed its certificates or been upgraded since",
			Run:  beginCommand + ", then " + finishCommand,
		}
	}
	if r.IgnoreOldPods {
		return nil
	}
	pods, err := r.oldPods(ctx, metav1.NamespaceAll)
	if err != nil || len(pods) == 0 {
		return err
	}
	return &failure.ConflictError{
		What: "these pods may know only the old CA: " + describePods(pods),
		Why:  "those that use the API would lose it when the API servers restart for --finish",
		Run:  "kubectl rollout restart on their workloads, then " + finishCommand + "; or add --ignore-old-pods",
	}
}

// filesToReplace reads all nodes. It omits those that need nothing.
func (r *rotation) filesToReplace(ctx context.Context) (map[string][]host.File, error) {
	all, err := session.Gather(ctx, r.Session, r.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) ([]host.File, error) {
		return nodeFiles{r.cas, h, isMaster(ih)}.toReplace(ctx)
	})
	maps.DeleteFunc(all, func(_ string, files []host.File) bool { return len(files) == 0 })
	return all, err
}

// untouchedWorkers returns the workers whose restart is due and has not begun.
func (r *rotation) untouchedWorkers(ctx context.Context) (names []string, _ error) {
	due := slices.DeleteFunc(r.Cluster.Workers(), func(ih inventory.Host) bool { return len(r.files[ih.Name]) == 0 })
	return r.Where(ctx, due, func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
		owed, err := controlplane.RestartOwed(ctx, h)
		return !owed, err
	})
}
