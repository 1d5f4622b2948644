package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/ha-install/ha-install/test/tool/record"
)

// ReleasedCommit is the last release.
const ReleasedCommit = record.Release

// Released returns the program of a commit. The first call builds it from the git history
// into the cache.
func (l *Lab) Released(ctx context.Context, commit string, log io.Writer) (string, error) {
	built := filepath.Join(l.Cache, "released", commit, "ha-install")
	if _, err := os.Stat(built); err == nil {
		return built, nil
	}
	_, _ = fmt.Fprintln(log, "building the program of", commit)
	tree, err := os.MkdirTemp("", "ha-install-released-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(tree) }()
	archive := filepath.Join(tree, "source.tar")
	for _, argv := range [][]string{
		{"git", "-C", l.Root, "archive", "--output", archive, commit},
		{"tar", "-xf", archive},
		{"go", "build", "-trimpath", "-ldflags=-s", "-o", built + ".part", "./cmd/ha-install"},
	} {
		cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
		cmd.Dir, cmd.Env = tree, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("building %s: %s: %w: %s", commit, argv[0], err, out)
		}
	}
	return built, os.Rename(built+".part", built)
}
