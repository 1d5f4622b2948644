package restore

import (
	"context"
	"fmt"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/dependents"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

// newClaim is a claim of the backup, and the one that something has made under its name since.
type newClaim struct {
	stored objects.Object
	live   *unstructured.Unstructured
}

func volumeOf(claim *unstructured.Unstructured) string {
	return objects.Object{Unstructured: claim}.Text("spec", "volumeName")
}

func (c newClaim) String() string {
	now := "no volume yet"
	if name := volumeOf(c.live); name != "" {
		now = "the volume " + name
	}
	return fmt.Sprintf("%s, which was made again: it has %s, but the backup's data is on %s", c.stored, now, c.stored.Volume)
}

// isNewClaim does not count a claim that an earlier run of this restore has made.
func (r *objectRestore) isNewClaim(o objects.Object, live *unstructured.Unstructured) bool {
	return o.Is(objects.Claims) && o.Volume != "" && volumeOf(live) != o.Volume && live.GetAnnotations()[objects.RestoredFrom] != r.Backup
}

// refuseNewClaims keeps workloads from starting on an empty volume. A claim's volume cannot be changed,
// and the new one may hold data by now, so the user decides.
func (r *objectRestore) refuseNewClaims(ctx context.Context, claims []newClaim) error {
	if len(claims) == 0 || r.KeepNewClaims {
		return nil
	}
	var reasons, commands []string
	for _, c := range claims {
		volume, err := r.clusterWide(ctx, objects.Volumes, c.stored.Volume)
		if err != nil {
			return err
		}
		if retained := c.stored.Text("spec", "volumeName") != ""; volume == nil && !retained {
			reasons = append(reasons, "the cluster has "+c.String()+", which is gone")
			continue
		}
		reasons = append(reasons, "the cluster has "+c.String())
		commands = append(commands, fmt.Sprintf("kubectl -n %s delete pvc %s", c.live.GetNamespace(), c.live.GetName()))
	}
	run := "the same command with --keep-new-claims, to go on without the old data"
	if len(commands) > 0 {
		run = "to get the old data back, stop what uses or makes the new claims, and save what they hold; then\n       " +
			strings.Join(commands, "\n       ") + "\n     and " + r.again() + "; or " + run
	}
	return &failure.ConflictError{What: "workloads would run without the backup's data", Why: strings.Join(reasons, "\n     "), Run: run}
}

// findEmptyClaims adds to warnings, so that the operator knows of them before a workload starts.
func (r *objectRestore) findEmptyClaims(ctx context.Context) error {
	var claims []objects.Object
	restored := map[string]bool{} // volumes
	for _, w := range r.writes {
		if w.Is(objects.Claims) && w.Volume != "" {
			claims = append(claims, w.Object)
		}
		if w.Is(objects.Volumes) {
			restored[w.GetName()] = isRetained(w.Object)
		}
	}
	volumes, err := atOnce(ctx, claims, func(ctx context.Context, claim objects.Object) (*unstructured.Unstructured, error) {
		return r.clusterWide(ctx, objects.Volumes, claim.Volume)
	})
	if err != nil {
		return err
	}
	for i, claim := range claims {
		if why := whyDataIsGone(claim, volumes[i], restored[claim.Volume]); why != "" {
			text := fmt.Sprintf("comes back WITHOUT ITS DATA: its volume %s %s", claim.Volume, why)
			r.warnings = append(r.warnings, phase.Change{Kind: phase.ChangeObject, Name: claim.String(), Text: text})
		}
	}
	return nil
}

// whyDataIsGone judges a missing claim by its old volume, which is nil if the cluster lacks it. It returns "" if
// the claim gets that volume again. A retained volume's storage outlasts its object, which is then restored.
func whyDataIsGone(claim objects.Object, live *unstructured.Unstructured, restored bool) string {
	if live == nil && restored {
		return ""
	}
	if live == nil {
		return "was deleted"
	}
	volume := objects.Object{Unstructured: live}
	holder := path.Join(volume.Text("spec", "claimRef", "namespace"), volume.Text("spec", "claimRef", "name"))
	switch {
	case holder != "" && holder != path.Join(claim.GetNamespace(), claim.GetName()):
		return "now belongs to the claim " + holder
	case !isRetained(volume) && volume.Text("spec", "claimRef", "uid") != "":
		return "is not set to Retain, and is deleted with the old claim"
	}
	return ""
}

func isRetained(volume objects.Object) bool {
	return volume.Text("spec", "persistentVolumeReclaimPolicy") == string(corev1.PersistentVolumeReclaimRetain)
}

// refuseLosses keeps an overwritten object from scaling down so that its claims are deleted.
func (r *objectRestore) refuseLosses(ctx context.Context) error {
	changes, err := r.riskyChanges(ctx)
	if err != nil || len(changes) == 0 {
		return err
	}
	var owners []*unstructured.Unstructured
	for _, change := range changes {
		owners = append(owners, change.Live)
	}
	graph, err := dependents.Read(ctx, r.api.Discovery(), owners)
	if err != nil {
		return err
	}
	reasons := graph.Unlisted
	for _, change := range changes {
		for _, l := range graph.Changing(change) {
			if l.Data {
				r.losses, reasons = append(r.losses, l), append(reasons, l.String()+" "+l.How)
			}
		}
	}
	if len(reasons) == 0 || r.DeleteData {
		return nil
	}
	return &failure.ConflictError{
		What: "--overwrite scales a workload down, which may delete data",
		Why:  strings.Join(reasons, "\n     "),
		Run:  "name only the other objects; or, to go ahead, the same command with --delete-data",
	}
}

func (r *objectRestore) riskyChanges(ctx context.Context) (changes []dependents.Change, err error) {
	for _, w := range r.writes {
		if w.replaces == nil || !dependents.MayBeRisky(w.replaces) {
			continue
		}
		definition, err := dependents.ReadDefinition(ctx, r.client, w.Resource)
		if err != nil {
			return nil, err
		}
		change := dependents.Change{Live: w.replaces, Wanted: w.Unstructured}
		if change.Replicas, _ = definition.Replicas(); change.Risky() {
			changes = append(changes, change)
		}
	}
	return changes, nil
}
