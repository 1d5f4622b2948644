package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab/weight"
)

// weightTable writes the rows of the part weight. The empty replace is that of the current program.
func weightTable(w io.Writer, then, now weighed, byHand time.Duration) error {
	var table strings.Builder
	both := func(what string, cell func(weighed) string) {
		fmt.Fprintf(&table, "| %s | %s | %s |\n", what, cell(then), cell(now))
	}
	fmt.Fprintf(&table, "\n| With a database of %d MB | %s | now |\n|---|---:|---:|\n", now.size/1e6, releasedCommit)
	both(fmt.Sprintf("`replace`, as a ratio to the transfer (%s) plus an empty `replace` (%s)", seconds(slowTransfer), seconds(now.emptyReplace)),
		func(r weighed) string {
			if r.replaceFailure != nil {
				return "fails after " + seconds(r.replace)
			}
			return ratio(r.replace, slowTransfer+now.emptyReplace)
		})
	both("`recover` from a survivor: copies over the line before the API is back", func(r weighed) string { return r.copies(r.recover) })
	both(fmt.Sprintf("its time without an API at %s and %d Mbit/s, as a ratio to the repair by hand (%s)",
		repairLine.RoundTrip, repairLine.Up/slowline.Mbit, seconds(byHand)), func(r weighed) string { return ratio(r.recover.Lasted, byHand) })
	both("`restore`: copies over the line before the API is back", func(r weighed) string { return r.copies(r.restore) })
	fmt.Fprintf(&table, "| the same, of a backup on a master | | %s |\n", now.copies(now.restoreOnMaster))
	both("`status`, as a ratio to an empty cluster's", func(r weighed) string { return ratio(r.full.status, r.empty.status) })
	both("an idle `apply`, as a ratio to an empty cluster's", func(r weighed) string { return ratio(r.full.apply, r.empty.apply) })
	fmt.Fprintf(&table, "\nA compressed copy counts as about %.1f.\n", weight.Compressed)
	_, err := io.WriteString(w, table.String())
	return err
}

func (r weighed) copies(o weight.Outage) string {
	return fmt.Sprintf("%.2f", float64(o.Crossed)/float64(r.size))
}

func ratio(d, to time.Duration) string {
	return fmt.Sprintf("%.2f (%s)", d.Seconds()/to.Seconds(), seconds(d))
}
