package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/fleet"
)

// thinLine is an operator behind a VPN.
var thinLine = slowline.Shape{RoundTrip: 80 * time.Millisecond, Up: 50 * slowline.Mbit, Down: 50 * slowline.Mbit}

const (
	manyHosts = 50
	// padding stands for the software of light workers. Their files are in memory, where the real size would not fit.
	padding = 20_000_000
)

// applyAcross runs apply across a line of its own.
func (b *bench) applyAcross(ctx context.Context, shape slowline.Shape, o lab.InventoryOptions, binary, name string) (run, error) {
	log, err := os.Create(filepath.Join(b.dir, name+".json"))
	if err != nil {
		return run{}, err
	}
	defer func() { _ = log.Close() }()
	line := slowline.New(shape)
	defer line.Close()
	cache, err := os.UserCacheDir()
	if err != nil {
		return run{}, err
	}
	home, far := filepath.Join(b.dir, "far-home"), filepath.Join(b.dir, "far.yaml")
	if err := b.lab.WriteInventory(far, o); err != nil {
		return run{}, err
	}
	if err := line.Reroute(far, home); err != nil {
		return run{}, err
	}
	r, err := runProgram(ctx, "env", log, "HOME="+home, "XDG_CACHE_HOME="+cache, binary, "apply", far)
	r.sent, _ = line.Bytes()
	return r, err
}

// installAcross installs the lab's bundle on bare hosts.
func (b *bench) installAcross(ctx context.Context, shape slowline.Shape, binary, name string) (run, error) {
	if _, err := b.bare(ctx); err != nil {
		return run{}, err
	}
	if _, err := settle(ctx); err != nil {
		return run{}, err
	}
	r, err := b.applyAcross(ctx, shape, lab.InventoryOptions{Bundle: b.lab.Bundle(lab.DefaultVersion)}, binary, name)
	say("%s: installed in %s, and sent %d MB", name, seconds(r.took), r.sent/1e6)
	return r, err
}

// softwareBytes is the size of what an install takes from the lab's bundle.
func (b *bench) softwareBytes() (bytes int64, _ error) {
	software, err := bundle.Open(b.lab.Bundle(lab.DefaultVersion))
	if err != nil {
		return 0, err
	}
	for _, item := range software.Manifest().Items {
		if item.Kind != bundle.KindSBOM && item.Purpose != bundle.PurposeEtcdStep {
			bytes += item.Size
		}
	}
	return bytes, software.Close()
}

// thinInstall prints the table of an install across thinLine, beside the last release.
func (b *bench) thinInstall(ctx context.Context, w io.Writer) error {
	software, err := b.softwareBytes()
	if err != nil {
		return err
	}
	released, err := b.released(ctx)
	if err != nil {
		return err
	}
	local, err := b.installAcross(ctx, slowline.Shape{}, b.binary, "line-local")
	if err != nil {
		return err
	}
	now, err := b.installAcross(ctx, thinLine, b.binary, "line")
	if err != nil {
		return err
	}
	then, err := b.installAcross(ctx, thinLine, released, "line-released")
	if err != nil {
		return fmt.Errorf("%s: %w", releasedCommit, err)
	}
	transfer := time.Duration(software*8*1000/thinLine.Up) * time.Millisecond
	least := (local.took + transfer).Seconds()
	_, err = fmt.Fprintf(w, "\n| Install on bare hosts, at %s and %d Mbit/s | %s | now |\n|---|---:|---:|\n| time | %s | %s |\n"+
		"| as a ratio to this program's local install (%s) plus one transfer (%s) | %.2f | %.2f |\n"+
		"| bytes to the hosts, in copies of the software (%d MB) | %.2f | %.2f |\n",
		thinLine.RoundTrip, thinLine.Up/slowline.Mbit, releasedCommit, seconds(then.took), seconds(now.took),
		seconds(local.took), seconds(transfer), then.took.Seconds()/least, now.took.Seconds()/least,
		software/1e6, float64(then.sent)/float64(software), float64(now.sent)/float64(software))
	return err
}

// copies prints how often the software crosses the operator's line when a cluster grows to manyHosts.
func (b *bench) copies(ctx context.Context, w io.Writer) error {
	released, err := b.released(ctx)
	if err != nil {
		return err
	}
	if err := b.anyCluster(ctx); err != nil {
		return err
	}
	// Beside so little software the commands would count too, so a join without padding is subtracted.
	commands, err := b.joinAcross(ctx, 0, b.binary, "copies-unpadded")
	if err != nil {
		return err
	}
	now, err := b.joinAcross(ctx, padding, b.binary, "copies")
	if err != nil {
		return err
	}
	then, err := b.joinAcross(ctx, padding, released, "copies-released")
	if err != nil {
		return fmt.Errorf("%s: %w", releasedCommit, err)
	}
	_, err = fmt.Fprintf(w, "\n| Growing to %d hosts, with %d MB of software for each light worker | %s | now |\n|---|---:|---:|\n"+
		"| bytes to the hosts | %d MB | %d MB |\n| in copies of the software, less this program's commands (%.1f MB) | %.2f | %.2f |\n",
		manyHosts, padding/1_000_000, releasedCommit, then/1e6, now/1e6,
		float64(commands)/1e6, float64(then-commands)/padding, float64(now-commands)/padding)
	return err
}

// joinAcross grows the cluster to manyHosts and shrinks it again. It returns the bytes sent.
func (b *bench) joinAcross(ctx context.Context, padding int, binary, name string) (sent int64, err error) {
	file := filepath.Join(b.dir, "fleet.tar")
	if err := fleet.WritePaddedBundle(ctx, file, b.lab.Bundle(lab.DefaultVersion), padding); err != nil {
		return 0, err
	}
	own, _ := b.lab.Select()
	err = b.withLight(ctx, manyHosts-len(own), func(light []lab.LightHost) error {
		r, err := b.applyAcross(ctx, slowline.Shape{}, lab.InventoryOptions{Light: light, Bundle: file}, binary, name)
		sent = r.sent
		say("%s: joined %d workers in %s, and sent %.1f MB", name, len(light), seconds(r.took), float64(sent)/1e6)
		return err
	})
	return sent, err
}
