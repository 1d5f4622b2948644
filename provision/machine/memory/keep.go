package memory

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	period = time.Second
	// release is how long a killed container gets to give its memory back, before another is blamed.
	release = 5 * time.Second
)

// Keeper keeps memory free on the host that it runs on.
type Keeper struct {
	Root fs.FS
	Kill func(pid int) error
	Tell func(string)
}

// Run kills each hog until ctx ends, and calls alive after each look.
func (k Keeper) Run(ctx context.Context, alive func()) {
	for {
		pause := period
		if hog, _ := FindHog(k.Root); hog != nil && k.reserves() { // what cannot be read kills nothing
			k.end(*hog)
			pause = release
		}
		alive()
		if timing.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// reserves reports whether the node's reservations are ha-install's. An owner who sets them decides what is enough.
func (k Keeper) reserves() bool {
	dropIn, _ := fs.ReadFile(k.Root, strings.TrimPrefix(templates.KubeletLimitsPath, "/")) // only the default "resources" brings it
	return templates.LimitsReserve(dropIn)
}

// end kills all processes, as the kernel does under cgroup v2. A parent would replace a single one, and leak on.
func (k Keeper) end(hog Hog) {
	for _, pid := range hog.PIDs {
		if err := k.Kill(pid); err != nil && !errors.Is(err, syscall.ESRCH) {
			k.Tell(fmt.Sprintf("memory is short, and process %d in /%s cannot be killed: %v", pid, hog.Cgroup, err))
			return
		}
	}
	k.Tell(fmt.Sprintf("only %s of memory were left, so ha-install killed the container of %q, which held %s, %s above its request, in /%s",
		units.Bytes(max(0, hog.Left)), hog.Name, units.Bytes(hog.Holds), units.Bytes(hog.Excess), hog.Cgroup))
}
