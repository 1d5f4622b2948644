package rotate

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
)

// requireNobodyLeftOut refuses while a Node would not get its new certificates.
func (r *rotation) requireNobodyLeftOut(ctx context.Context) error {
	nodes, err := session.FetchUnlisted(ctx, r.Session)
	if err != nil {
		return err
	}
	return phase.Join(
		nodes.Refuse("ha-install cannot give their kubelets new certificates, so the end of the rotation would cut them off"),
		refuseLeftBehind(r.LeftBehind()),
	)
}

func refuseLeftBehind(workers []inventory.Host) error {
	if len(workers) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: strings.Join(inventory.HostNames(workers), ", ") + " missed an earlier rotation",
		Why:  "a rotation replaces only certificates of the current CAs",
		Run:  "ha-install apply INVENTORY, which brings them back; then the same command again",
	}
}
