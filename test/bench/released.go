package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// releasedCommit is the last release, which some rows stand beside. The Makefile names it too.
const releasedCommit = "a6eb37d"

// released returns the program of releasedCommit. The first call builds it from the git history
// into the cache.
func (b *bench) released(ctx context.Context) (string, error) {
	built := filepath.Join(b.lab.Cache, "released", releasedCommit, "ha-install")
	if _, err := os.Stat(built); err == nil {
		return built, nil
	}
	say("building the program of %s", releasedCommit)
	tree, err := os.MkdirTemp("", "ha-install-released-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(tree) }()
	archive := filepath.Join(tree, "source.tar")
	for _, argv := range [][]string{
		{"git", "-C", b.lab.Root, "archive", "--output", archive, releasedCommit},
		{"tar", "-xf", archive},
		{"go", "build", "-trimpath", "-ldflags=-s", "-o", built + ".part", "./cmd/ha-install"},
	} {
		cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
		cmd.Dir, cmd.Env = tree, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("building %s: %s: %w: %s", releasedCommit, argv[0], err, out)
		}
	}
	return built, os.Rename(built+".part", built)
}
