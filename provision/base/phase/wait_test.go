package phase

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAWaitReportsWhatItSawBeforeItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := Wait(ctx, Check{Name: "health", Run: func(ctx context.Context) error {
			if Pause(ctx, 40*time.Second) {
				return errors.New("a certificate expires")
			}
			return errors.New("a command got no answer")
		}})
		if !strings.HasSuffix(fmt.Sprint(err), "last seen: a certificate expires") {
			t.Error(err)
		}
	})
}
