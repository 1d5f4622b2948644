package cli

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestOnlyASilentHostThatWasDeclaredLostIsGivenUpEarly(t *testing.T) {
	const login, timeout = time.Second, 15 * time.Second
	for _, row := range []struct {
		says         string
		lost, greets bool
		want         time.Duration
		err          error
	}{
		{"lost and silent", true, false, login + lostPatience, errStaysSilent},
		{"lost, but it greets", true, true, timeout, os.ErrDeadlineExceeded},
		{"silent, but not declared lost", false, false, timeout, os.ErrDeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			var lost []string
			if row.lost {
				lost = []string{"cp-2"}
			}
			dial := pastLost(lost, func(ctx context.Context, _ *inventory.Cluster, ih inventory.Host, _ string) (host.Host, error) {
				if ih.Name == "cp-1" {
					time.Sleep(login)
					return nil, nil
				}
				if row.greets {
					host.Greeted(ctx)
				}
				time.Sleep(timeout)
				return nil, os.ErrDeadlineExceeded
			})
			began := time.Now()
			go func() {
				_, _ = dial(t.Context(), nil, inventory.Host{Name: "cp-1", Role: inventory.RoleControlPlane}, "")
			}()
			_, err := dial(t.Context(), nil, inventory.Host{Name: "cp-2", Role: inventory.RoleControlPlane}, "")
			if took := time.Since(began); took != row.want || !errors.Is(err, row.err) {
				t.Errorf("%s: after %s: %v", row.says, took, err)
			}
			time.Sleep(timeout) // the abandoned dial ends
		})
	}
}
