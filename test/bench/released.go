package main

import (
	"context"
	"os"

	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/lab"
)

// releasedCommit is the last release, which some rows stand beside.
const releasedCommit = lab.ReleasedCommit

func (b *bench) released(ctx context.Context) (string, error) {
	return b.lab.Released(ctx, releasedCommit, os.Stderr)
}

// handToTheRelease gives HAProxy's frontend its former name. The last release refuses a file with today's.
func (b *bench) handToTheRelease(ctx context.Context) error {
	for _, name := range named(b.lab, "load-balancer") {
		if _, err := b.lab.Exec(ctx, name, "sed", "-i", "/^frontend /s/-clients$//", templates.HAProxyConfigPath); err != nil {
			return err
		}
	}
	return nil
}
