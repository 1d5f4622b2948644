package main

import (
	"context"
	"os"

	"github.com/ha-install/ha-install/test/lab"
)

// releasedCommit is the last release, which some rows stand beside.
const releasedCommit = lab.ReleasedCommit

func (b *bench) released(ctx context.Context) (string, error) {
	return b.lab.Released(ctx, releasedCommit, os.Stderr)
}
