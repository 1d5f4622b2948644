package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

// everyday is what one program takes on a cluster that it has installed itself.
type everyday struct{ install, apply, status time.Duration }

// besideTheRelease prints the table of an install, an apply with nothing to do and status. It leaves this program's cluster.
func (b *bench) besideTheRelease(ctx context.Context, w io.Writer) error {
	released, err := b.released(ctx)
	if err != nil {
		return err
	}
	then, err := b.everydayOf(ctx, released, "beside-released")
	if err != nil {
		return fmt.Errorf("%s: %w", releasedCommit, err)
	}
	now, err := b.everydayOf(ctx, b.binary, "beside")
	if err != nil {
		return err
	}
	line := func(what string, then, now time.Duration) string {
		return fmt.Sprintf("| %s | %s | %s | %.2f |\n", what, seconds(then), seconds(now), now.Seconds()/then.Seconds())
	}
	_, err = fmt.Fprintf(w, "\n| With each program's defaults | %s | now | ratio |\n|---|---:|---:|---:|\n%s%s%s", releasedCommit,
		line("install on bare hosts", then.install, now.install), line("`apply`, nothing to do", then.apply, now.apply), line("`status`", then.status, now.status))
	return err
}

func (b *bench) everydayOf(ctx context.Context, binary, name string) (e everyday, _ error) {
	log, err := os.Create(filepath.Join(b.dir, name+".json"))
	if err != nil {
		return e, err
	}
	defer func() { _ = log.Close() }()
	if _, err := b.bare(ctx); err != nil {
		return e, err
	}
	if _, err := settle(ctx); err != nil {
		return e, err
	}
	r, err := runProgram(ctx, binary, log, "apply", b.inventory())
	if err != nil {
		return e, err
	}
	e.install = r.took
	e.status, e.apply, err = b.idleTimes(ctx, binary, log)
	say("%s: install %s, apply %s, status %s", name, seconds(e.install), seconds(e.apply), seconds(e.status))
	return e, err
}
