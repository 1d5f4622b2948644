package hostfiles

import (
	"context"
	"fmt"
	"strconv"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// KeptDir holds the copies, each below its original path. Only root can read it.
// Copies do not lie beside their originals, where a daemon might load them.
const KeptDir = layout.StateDir + "/kept"

var copyScript = shell.Script(scripts, "hostfiles/copy.sh", nil)

// Runner runs commands on a host.
type Runner interface {
	Run(context.Context, host.Command) ([]byte, error)
}

// keep copies a file or directory to KeptDir and returns the copy's path. A file's
// copy is named by its content, so a repeated run makes no second one. A
// directory's is named by its modification time.
func keep(ctx context.Context, h Runner, path string, info host.FileInfo) (string, error) {
	version := info.Sum
	if info.Mode.IsDir() {
		version = strconv.FormatInt(info.MTime.Unix(), 10)
	}
	to := fmt.Sprintf("%s%s.ha-install-%.12s", KeptDir, path, version)
	if _, err := h.Run(ctx, host.Command{Argv: []string{"sh", "-c", copyScript, "sh", path, to}}); err != nil {
		return "", fmt.Errorf("keeping a copy of %s: %w", path, err)
	}
	return to, nil
}
