package scenario

import (
	"strings"

	"github.com/ha-install/ha-install/test/sim"
)

// OfTheBalancer are the calls that set a balancer up, or end it.
func OfTheBalancer(c sim.Call) bool {
	for _, of := range []string{"haproxy", "keepalived", "owed/balancer", "dpkg"} {
		if strings.Contains(c.Name, of) {
			return true
		}
	}
	return false
}
