package read

import (
	"regexp"
	"strconv"

	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// duLine must match whole names of ours, because status prints a command that deletes the path. A line break in a
// name could otherwise leave the path of something else.
var duLine = regexp.MustCompile(`^(\d+)\t(/.*\.ha-install-[^/]+|/var/lib/etcd/(?:restore-[^/]+|survivor)|/var/lib/ha-install/restore/[^/]+)$`)

// parseMovedAside reads a line of du -k.
func parseMovedAside(line string) (facts.MovedAside, bool) {
	m := duLine.FindStringSubmatch(line)
	if m == nil {
		return facts.MovedAside{}, false
	}
	kib, err := strconv.ParseInt(m[1], 10, 53) // so that the bytes fit
	return facts.MovedAside{Path: m[2], Bytes: kib << 10}, err == nil
}
