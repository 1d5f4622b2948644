package inventory

import (
	"testing"
	"time"
)

func TestAScheduleMayCountInDays(t *testing.T) {
	if got := (Backup{Schedule: "1d12h"}).Every(); got != 36*time.Hour {
		t.Errorf("1d12h is %s", got)
	}
}
