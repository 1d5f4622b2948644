package sim

import (
	"crypto/md5"
	"fmt"
	"strings"
)

// packagedHAProxy stands for the haproxy.cfg that Debian ships.
const packagedHAProxy = "global\n\tdaemon\n"

// Conffiles answers hostfiles.PackagedScript as dpkg does.
func (h *Host) Conffiles([]string) ([]byte, error) {
	if h.Packages["haproxy"] == "" {
		return nil, nil
	}
	return fmt.Appendf(nil, " %s %x\n", haproxyConfig, md5.Sum([]byte(packagedHAProxy))), nil
}

// Copy is hostfiles.CopyScript.
func (h *Host) Copy(args []string) ([]byte, error) {
	from, to := args[0], args[1]
	if len(h.under(to)) > 0 {
		return nil, nil
	}
	if len(h.under(from)) == 0 {
		return nil, h.failure(args, 1, "No such file or directory")
	}
	for _, p := range h.under(from) {
		h.Files[to+strings.TrimPrefix(p, from)] = h.Files[p]
	}
	return nil, nil
}
