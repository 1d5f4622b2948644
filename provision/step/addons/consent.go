package addons

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/dependents"
)

// Consent names the addons of which more may be deleted than objects that they no longer have.
type Consent struct {
	// Drop are the addons that may be removed as a whole, or lose the pod network.
	Drop []string
	// DeleteData are the addons whose objects may take claims, volumes and their Secrets along.
	DeleteData []string
	// TakeOver are the addons that may overwrite the objects of another addon, release or GitOps controller.
	TakeOver []string
}

// objection is a reason to refuse, and the flag that overrules it.
type objection struct{ why, flag string }

// objections returns what speaks against an impact, and has no consent.
func (c Consent) objections(i *impact) (all []objection) {
	if flag := "--drop-addon " + i.addon; !slices.Contains(c.Drop, i.addon) {
		if i.dropped && len(i.deleted)+len(i.kept) > 0 {
			all = append(all, objection{"the cluster has addon " + i.addon + ", but the inventory does not list it", flag})
		}
		if i.deletesNetwork() {
			all = append(all, objection{"addon " + i.addon + " is the pod network; without it, no pod can start and running pods may be cut off", flag})
		}
	}
	if flag := "--delete-data " + i.addon; !slices.Contains(c.DeleteData, i.addon) {
		if slices.ContainsFunc(i.losses, func(l dependents.Loss) bool { return l.Data }) {
			all = append(all, objection{"addon " + i.addon + " would lose data, and no backup of ha-install holds the content of a volume", flag})
		}
		if len(i.pruned) > 0 {
			all = append(all, objection{"addon " + i.addon + " changes a definition so that stored objects lose data", flag})
		}
		for _, why := range slices.Concat(i.unlisted, i.unread) {
			all = append(all, objection{"addon " + i.addon + " may own data that cannot be listed: " + why, flag})
		}
	}
	for _, whose := range i.taken {
		if !slices.Contains(c.TakeOver, i.addon) {
			all = append(all, objection{"addon " + i.addon + " would overwrite what is not its own: " + whose, "--take-over " + i.addon})
		}
	}
	return all
}

func (i *impact) deletesNetwork() bool {
	return slices.ContainsFunc(i.deleted, dependents.IsPodNetwork) ||
		slices.ContainsFunc(i.losses, func(l dependents.Loss) bool { return dependents.IsPodNetwork(l.Unstructured) })
}

// require returns one *failure.ConflictError for all that lacks consent. It names everything that would go.
func (c Consent) require(impacts ...*impact) error {
	var goes, reasons, flags []string
	for _, i := range impacts {
		objections := c.objections(i)
		if len(objections) == 0 {
			continue
		}
		for _, change := range i.explain() {
			goes = append(goes, fmt.Sprintf("\n  %s %s", change.Name, change.Text))
		}
		for _, o := range objections {
			if !slices.Contains(reasons, o.why) {
				reasons = append(reasons, o.why)
			}
			if !slices.Contains(flags, o.flag) {
				flags = append(flags, o.flag)
			}
		}
	}
	if len(flags) == 0 {
		return nil
	}
	what := "apply needs your consent to remove addons or data" + strings.Join(goes, "")
	if !slices.ContainsFunc(flags, func(flag string) bool { return !strings.HasPrefix(flag, "--take-over") }) {
		what = "apply needs your consent to take objects over"
	}
	return &failure.ConflictError{
		What: what,
		Why:  strings.Join(reasons, "\n     "),
		Run:  "undo your change to the addons; or, to go ahead, the same command with " + strings.Join(flags, " "),
	}
}
