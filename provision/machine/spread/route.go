package spread

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// StoreDir is where a host serves each file that is named by its SHA-256, while a Route from it is open.
const StoreDir = storeDir

// Route carries files that one host makes for another, which the operator does not have.
type Route struct{ from, to *peer }

// Route starts the sender's server, which runs until Close.
func (r *Run) Route(ctx context.Context, from, to Member) (Route, error) {
	r.mu.Lock()
	route := Route{r.peer(from), r.peer(to)}
	route.from.listens = true
	r.mu.Unlock()
	_, err := route.from.offer(ctx, nil)
	return route, brief(err)
}

// Fetch copies the file with f's sum from the sender's StoreDir to f's path. The file gets its name only if the sum is right.
func (t Route) Fetch(ctx context.Context, f host.File) error {
	_, err := t.to.fetch(ctx, t.from, []host.File{f}, true, patientSeconds)
	if err == nil {
		return nil
	}
	if code, why := lastWords(err); code == exitUnreachable {
		return fmt.Errorf("%s cannot reach %s on TCP port %d: %s", t.to.host.Name(), t.from.host.Name(), firewall.SoftwarePort, why)
	}
	return brief(err)
}

// brief reduces a script's failure to its last line.
func brief(err error) error {
	if _, ran := errors.AsType[*host.RunError](err); !ran {
		return err
	}
	_, why := lastWords(err)
	return errors.New(why)
}
