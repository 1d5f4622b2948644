package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/lab"
)

// minors compares an upgrade over two minors with two upgrades, each on a new cluster and under write load.
func (b *bench) minors(ctx context.Context, out io.Writer) error {
	from := inventory.TestedVersions[len(inventory.TestedVersions)-3]
	two, err := b.ride(ctx, "minors-two-commands", from, b.download, b.upgradesTo(lab.OlderVersion, lab.DefaultVersion))
	if err != nil {
		return err
	}
	one, err := b.ride(ctx, "minors-one-command", from, b.download, b.upgradesTo(lab.DefaultVersion))
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(out, "\n| From %s to %s | time | failed writes | of the long-lived client |\n|---|---:|---:|---:|\n", from, lab.DefaultVersion)
	_, _ = fmt.Fprintf(out, "| Two upgrades | %s | %s | %s |\n", seconds(two.whole), failed(two.fresh), failed(two.lasting))
	_, _ = fmt.Fprintf(out, "| One upgrade: %.2f of the time | %s | %s | %s |\n", one.whole.Seconds()/two.whole.Seconds(), seconds(one.whole), failed(one.fresh), failed(one.lasting))
	if lost := two.lost() + one.lost(); lost > 0 {
		return fmt.Errorf("%d acknowledged writes were lost in the upgrades over two minors", lost)
	}
	return nil
}

// download fills the cache by a plan, so that neither side pays for the other's software.
func (b *bench) download(ctx context.Context) error {
	_, err := lab.Run(ctx, "sh", "-c", `"$@" || [ $? = 2 ]`, "sh", b.binary, "upgrade", "--plan", "--to", lab.DefaultVersion, b.olderInventory())
	return err
}

// upgradesTo times one `ha-install upgrade` for each version.
func (b *bench) upgradesTo(versions ...string) func(context.Context, *os.File) (ride, error) {
	return func(ctx context.Context, log *os.File) (all ride, err error) {
		for _, version := range versions {
			r, err := runProgram(ctx, b.binary, log, "upgrade", "--yes", "--to", version, b.olderInventory())
			if err != nil {
				return all, err
			}
			all.whole += r.took
		}
		all.span = all.whole
		return all, nil
	}
}
