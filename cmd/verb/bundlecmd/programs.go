package bundlecmd

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/workflow/timers"
)

// addPrograms adds this release for each of the bundle's architectures. A missing build is only a warning,
// because an architecture may be that of workers alone. The masters' distribution is not known, so a build must be static.
func addPrograms(c *cobra.Command, b *bundle.Bundle) error {
	release := c.Root().Version
	for _, arch := range b.Architectures() {
		file, err := timers.FindProgram(release, arch, false)
		if missing, is := errors.AsType[*timers.MissingProgramError](err); is {
			c.PrintErrf("warning: the bundle gets no ha-install for linux/%s, which masters of that architecture need for scheduled backups\n", arch)
			c.PrintErrf("why: %s\nrun: %s\n     then the same command again\n", strings.Join(missing.Why, "; "), missing.Get)
			continue
		}
		if err == nil {
			err = b.AddProgram(c.Context(), release, arch, file)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
