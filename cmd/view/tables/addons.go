package tables

import (
	"cmp"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/ha-install/ha-install/provision/step/addons"
)

func renderAddons(out io.Writer, all []addons.State) error {
	if len(all) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nADDON\tOBJECTS\tRELEASE\tHEALTH")
	for _, a := range all {
		release := "-"
		if a.Release != "" {
			release = fmt.Sprintf("%s, revision %d, %s", a.Release, a.Revision, a.Status)
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", a.Name, a.Objects, release, cmp.Or(a.Trouble, "ok"))
	}
	return w.Flush()
}

// briefAddons leaves the names of unhealthy ones to the warnings.
func briefAddons(all []addons.State) string {
	healthy := 0
	for _, a := range all {
		if a.Trouble == "" {
			healthy++
		}
	}
	return fmt.Sprintf("%d of %d healthy", healthy, len(all))
}
