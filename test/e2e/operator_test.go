//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// command runs the program in its own session, as if on the operator's machine. In the suite's
// session it would share one CPU weight with the test clients. It receives SIGINT when the suite dies.
func command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = operatorEnviron()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGINT}
	return cmd
}

// hostsWeight is a session's nice value that comes nearest to the weight of a lab host.
const hostsWeight = "-6"

// weighLikeAHost gives the suite's session the CPU weight of a host, as if the test clients had a machine
// of their own. With a session's usual weight, a quarter of that, they get less of two full cores than
// their handshakes need, and requests time out in the client.
func weighLikeAHost() (restore func()) {
	const autogroup = "/proc/self/autogroup"
	was, _ := os.ReadFile(autogroup)
	_, nice, known := strings.Cut(string(was), " nice ")
	if !known {
		return func() {}
	}
	_ = os.WriteFile(autogroup, []byte(hostsWeight), 0)
	return func() { _ = os.WriteFile(autogroup, []byte(nice), 0) } // the caller's shell is in that session too
}

// begin starts a command and gives its session the CPU weight of a host. Drills are exempt,
// because their clients run inside the program. Without autogroups the weight is unchanged.
func begin(cmd *exec.Cmd) error {
	if err := cmd.Start(); err != nil || slices.Contains(cmd.Args, "drill") {
		return err
	}
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/autogroup", cmd.Process.Pid), []byte(hostsWeight), 0)
	return nil
}
