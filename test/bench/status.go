package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/fleet"
)

// statusPairs is odd, so that one pair is the median.
const statusPairs = 7

const joinBatch = 50

// statusRows prints what status takes beside the last release: on the lab's hosts, with light workers, and on a full
// cluster. Both programs look at the same cluster, which this one has installed. It leaves that cluster full.
func (b *bench) statusRows(ctx context.Context, w io.Writer, hosts int) error {
	if err := b.anyCluster(ctx); err != nil {
		return err
	}
	_, _ = fmt.Fprintf(w, "\n| `status`, median of %d | %s | now | ratio |\n|---|---:|---:|---:|\n", statusPairs, releasedCommit)
	own, _ := b.lab.Select()
	if err := b.statusRow(ctx, w, fmt.Sprint(len(own), " hosts"), nil, ""); err != nil {
		return err
	}
	bundle := filepath.Join(b.dir, "fleet.tar")
	if err := fleet.WriteBundle(ctx, bundle, b.lab.Bundle(lab.DefaultVersion)); err != nil {
		return err
	}
	err := b.withLight(ctx, hosts-len(own), func(light []lab.LightHost) error {
		if err := b.joinInBatches(ctx, light, bundle); err != nil {
			return err
		}
		return b.statusRow(ctx, w, fmt.Sprint(hosts, " hosts"), light, bundle)
	})
	if err != nil {
		return err
	}
	size, err := b.fillCluster(ctx)
	if err != nil {
		return err
	}
	return b.statusRow(ctx, w, fmt.Sprintf("a full cluster of %d MB", size/1e6), nil, "")
}

// joinInBatches is not timed. All light workers share the processors with the masters, and more joins at once
// starve their sshd and systemd. A second apply joins those that the first one has left out.
func (b *bench) joinInBatches(ctx context.Context, light []lab.LightHost, bundle string) error {
	for joined := 0; joined < len(light); {
		joined = min(joined+joinBatch, len(light))
		r, err := b.onFleet(ctx, b.binary, "status-join", "apply", light[:joined], bundle)
		if err != nil {
			say("once more: %.300v", err)
			r, err = b.onFleet(ctx, b.binary, "status-join-again", "apply", light[:joined], bundle)
		}
		if err != nil {
			return err
		}
		say("%d light workers have joined: %s", joined, seconds(r.took))
	}
	return nil
}

func (b *bench) statusRow(ctx context.Context, w io.Writer, title string, light []lab.LightHost, bundle string) error {
	then, now, err := b.statusBesideTheRelease(ctx, light, bundle)
	if err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	_, err = fmt.Fprintf(w, "| %s | %.2f s | %.2f s | %.2f |\n", title, then, now, now/then)
	return err
}

// statusBesideTheRelease returns the median seconds of alternating runs. The controllers may still be busy with what
// came before, so a pair in which a status fails is not timed.
func (b *bench) statusBesideTheRelease(ctx context.Context, light []lab.LightHost, bundle string) (then, now float64, _ error) {
	released, err := b.released(ctx)
	if err != nil {
		return 0, 0, err
	}
	var thens, nows []float64
	for failures := 0; len(nows) < statusPairs; {
		var old run
		current, err := b.onFleet(ctx, b.binary, "status", "status", light, bundle)
		if err == nil {
			old, err = b.onFleet(ctx, released, "status-released", "status", light, bundle)
		}
		if err != nil {
			if failures++; failures == statusPairs || ctx.Err() != nil {
				return 0, 0, err
			}
			say("not timed: %v", err)
			continue
		}
		say("status: %s; by %s: %s", current.cost(), releasedCommit, old.cost())
		thens, nows = append(thens, old.took.Seconds()), append(nows, current.took.Seconds())
	}
	_, then, _ = spread(thens)
	_, now, _ = spread(nows)
	return then, now, nil
}
