package members

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/remote/host"
)

var runtimeSpaceScript = shell.Script(scripts, "members/runtime_space.sh", nil)

// uncountedKiB stands in for a state that du could not count. It is what preflight asks of a new node.
const uncountedKiB = 2500 << 10

// requireSpace refuses a node that could not hold its images twice: the old ones stay, and the kubelet cannot free them.
func requireSpace(ctx context.Context, h host.Host) error {
	out, err := h.Query(ctx, "sh", "-c", runtimeSpaceScript, "runtime-space")
	if err != nil {
		return err
	}
	free, needed := int64(0), int64(uncountedKiB)
	if n, err := fmt.Sscan(strings.Join(strings.Fields(string(out)), " "), &free, &needed); n == 0 {
		return fmt.Errorf("%s: reading the free space for containerd: %w", h.Name(), err)
	}
	if free >= needed {
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("%s has %s free for containerd, and needs %s", h.Name(), units.Bytes(free<<10), units.Bytes(needed<<10)),
		Why:  "replace keeps containerd's old state, and the node gets all its images again",
		Run: "on " + h.Name() + ", delete unused images and /var/lib/containerd/*.ha-install-*, or enlarge the disk, then the same command again; " +
			"or ha-install replace --with NEWHOST INVENTORY " + h.Name(),
	}
}
