// Package viewers runs the browser driver and the terminal emulator for tests.
// They are programs in the nested module in tools, which keeps their
// dependencies out of the product's module graph.
package viewers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Command returns the command that builds and runs "chromium" or "terminal".
// The working directory must be inside the repository.
func Command(ctx context.Context, tool string) *exec.Cmd {
	mod, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	cmd := exec.CommandContext(ctx, "go", "tool", tool)
	if err != nil {
		cmd.Err = fmt.Errorf("find the repository: %w", err)
	}
	cmd.Dir = filepath.Join(filepath.Dir(strings.TrimSpace(string(mod))), "test", "helper", "viewers", "tools")
	// "go tool" forwards an interrupt. A kill would orphan the program.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second
	return cmd
}
