package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Ask returns the status of the member on an inventory host, using only that host's connection.
func (m *Members) Ask(ctx context.Context, host string) (Status, error) {
	at := slices.IndexFunc(m.targets, func(t Target) bool { return t.Name == host })
	if at < 0 {
		return Status{}, fmt.Errorf("%s: not a master in the inventory", host)
	}
	a := m.try(ctx, m.targets[at].ClientURL, m.targets[at])
	if a.status == nil {
		return Status{}, fmt.Errorf("%s: etcd: %w", host, errors.New(a.attempt.Err))
	}
	return *a.status, nil
}
