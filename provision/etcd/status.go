package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// MemberStatus returns the status of the member on an inventory host, using only
// that host's connection.
func (m *Members) MemberStatus(ctx context.Context, host string) (quorum.Status, error) {
	at := slices.IndexFunc(m.targets, func(t Target) bool { return t.Name == host })
	if at < 0 {
		return quorum.Status{}, fmt.Errorf("%s: not a master in the inventory", host)
	}
	a := m.try(ctx, m.targets[at].ClientURL, m.targets[at])
	if a.status == nil {
		return quorum.Status{}, fmt.Errorf("%s: etcd: %w", host, errors.New(a.attempt.Err))
	}
	if a.status.DBQuota == 0 {
		figures, _ := readMetrics(ctx, m.targets[at]) // without them, the quota stays unknown
		figures.addQuota(a.status)
	}
	return *a.status, nil
}
