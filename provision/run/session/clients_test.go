package session

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
)

func TestARunOutlastsABusyAPIServer(t *testing.T) {
	cause := errors.New("not ready: etcd")
	for _, row := range []struct {
		says        string
		changed     bool
		err         error
		lasts, ends time.Duration
		want        error
	}{
		{"after a change", true, unreadyError{cause}, 20 * time.Second, 20 * time.Second, nil},
		{"but not for ever", true, unreadyError{cause}, time.Hour, time.Minute, cause},
		{"nor before any change", false, unreadyError{cause}, time.Hour, 0, cause},
		{"nor another error", true, cause, time.Hour, 0, cause},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, do := time.Now(), func(context.Context) error { return nil }
			err := new(phase.Runner).Run(t.Context(), []phase.Stage{
				phase.One(phase.Phase{Name: "join", Do: do, Done: func(context.Context) (bool, error) { return !row.changed, nil }}),
				phase.One(phase.Phase{Name: "tokens", Do: do, Done: func(context.Context) (bool, error) {
					if time.Since(began) < row.lasts {
						return false, row.err
					}
					return false, nil
				}}),
			})
			if took := time.Since(began); !errors.Is(err, row.want) || took != row.ends {
				t.Errorf("%s: %v after %s, want %v after %s", row.says, err, took, row.want, row.ends)
			}
		})
	}
}
