package cli

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// Hook checks an operator's program and returns a function that runs it with a host name.
func Hook(program string) (func(context.Context, string) error, error) {
	path, err := exec.LookPath(program)
	if err == nil {
		err = usertext.CheckScript(path)
	}
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, host string) error {
		out, err := exec.CommandContext(ctx, path, host).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s %s: %w\n%s", program, host, err, strings.TrimSpace(string(out)))
		}
		return nil
	}, nil
}
