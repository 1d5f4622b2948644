package sim

import (
	"cmp"
	"fmt"
	"net"
)

// logins is what ss prints for the connections to sshd.
func (h *Host) logins() string {
	return fmt.Sprintf("0 0 %s %s\n", net.JoinHostPort(h.address, "22"), net.JoinHostPort(cmp.Or(h.LoginFrom, "198.51.100.1"), "50022"))
}
