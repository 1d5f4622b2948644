package sim

import (
	"crypto/md5"
	"fmt"
)

// packagedHAProxy stands for the haproxy.cfg that Debian ships.
const packagedHAProxy = "global\n\tdaemon\n"

// Conffiles answers hostfiles/packaged.sh as dpkg does.
func (h *Host) Conffiles([]string) ([]byte, error) {
	if h.Packages["haproxy"] == "" {
		return nil, nil
	}
	return fmt.Appendf(nil, " %s %x\n", haproxyConfig, md5.Sum([]byte(packagedHAProxy))), nil
}
