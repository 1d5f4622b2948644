package history

import (
	"cmp"
	"context"
	"time"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Applied is the inventory that was last applied to a cluster.
type Applied struct {
	At        time.Time `json:"at"`
	By        string    `json:"by"`
	Command   string    `json:"command"`
	Inventory string    `json:"inventory"` // YAML
	// Withheld are the fields that may be secret, and whose values Inventory therefore lacks.
	Withheld []string `json:"withheld"`
}

// LastApplied returns the most recent record of the masters that answer.
func LastApplied(ctx context.Context, s *session.Session) (Applied, error) {
	last, err := s.LastApplied(ctx)
	if last == nil || last.Inventory == nil {
		return Applied{}, cmp.Or(err, error(&failure.ConflictError{
			What: "no master has recorded an inventory", Why: "the cluster was last changed by an earlier ha-install, or was never installed",
			Run: "ha-install apply INVENTORY with the current file, which records it",
		}))
	}
	file, withheld, err := last.Inventory.YAML()
	return Applied{last.At, last.By, last.Command, string(file), append([]string{}, withheld...)}, err
}
