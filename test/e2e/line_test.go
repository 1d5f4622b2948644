//go:build e2e

package e2e

import (
	"flag"
	"os"
	"sync"
	"testing"

	"github.com/ha-install/ha-install/test/fake/slowline"
)

var distance = flag.Duration("distance", 0, "the round trip from the program to the hosts' sshd, with a tenth of it as jitter")

// theLine is between the program and the hosts while the operator is far away. There is one for
// all parts, because it listens at fixed addresses.
var theLine = slowline.New(slowline.Shape{})

// operator is where the program runs.
var operator struct {
	sync.Mutex
	home string // with the ssh configuration that leads across theLine; "" if it is near
}

// fromAfar moves the operator behind theLine until the test ends. It affects the inventories
// that are written after it.
func fromAfar(t *testing.T, shape slowline.Shape) {
	t.Helper()
	theLine.Reshape(shape)
	setOperatorHome(t.TempDir())
	t.Cleanup(func() { setOperatorHome("") })
}

func setOperatorHome(home string) {
	operator.Lock()
	defer operator.Unlock()
	operator.home = home
}

func operatorHome() string {
	operator.Lock()
	defer operator.Unlock()
	return operator.home
}

// operatorEnviron is the program's environment.
func operatorEnviron() []string {
	if home := operatorHome(); home != "" {
		return slowline.Environ(home)
	}
	return os.Environ()
}

// reroute leads an inventory across theLine if the operator is far away, and returns its path.
func reroute(t *testing.T, inventory string) string {
	t.Helper()
	if *distance > 0 && operatorHome() == "" {
		fromAfar(t, slowline.Shape{RoundTrip: *distance, Jitter: *distance / 10})
	}
	if home := operatorHome(); home != "" {
		if err := theLine.Reroute(inventory, home); err != nil {
			t.Fatal(err)
		}
	}
	return inventory
}
