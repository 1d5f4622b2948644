package boot

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// process is a child process that never outlives this program.
type process struct {
	name  string
	log   string
	cmd   *exec.Cmd
	ended chan struct{}
	err   error // the exit error, valid once ended is closed
}

// start runs a program of the scratch directory, with its output in a log there.
func start(in *scratch, name string, args ...string) (*process, error) {
	p := &process{name: name, log: in.at(name + ".log"), ended: make(chan struct{})}
	out, err := os.OpenFile(p.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	p.cmd = exec.Command(in.at(name), args...)
	p.cmd.Dir, p.cmd.Env = in.path, []string{"PATH=/usr/bin:/bin", "HOME=" + in.path, "TMPDIR=" + in.path}
	p.cmd.Stdout, p.cmd.Stderr = out, out
	p.cmd.SysProcAttr = childAttributes()
	started := make(chan error)
	go func() {
		// Pdeathsig fires when the starting thread exits, so keep that thread alive.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := p.cmd.Start()
		started <- err
		if err == nil {
			p.err = p.cmd.Wait()
			close(p.ended)
		}
		out.Close()
	}()
	if err := <-started; err != nil {
		return nil, &Error{Component: name, Err: err}
	}
	return p, nil
}

// wait waits for the program to exit.
func (p *process) wait(ctx context.Context) error {
	select {
	case <-p.ended:
		if p.err != nil {
			return p.failed(p.err)
		}
		return nil
	case <-ctx.Done():
		p.stop()
		return ctx.Err()
	}
}

// stopTimeout is the time between SIGTERM and SIGKILL.
const stopTimeout = 5 * time.Second

func (p *process) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	t := time.NewTimer(stopTimeout)
	defer t.Stop()
	select {
	case <-p.ended:
		return
	case <-t.C:
	}
	_ = p.cmd.Process.Kill()
	<-p.ended
}

func (p *process) failed(err error) error {
	return &Error{Component: p.name, Err: err, Log: lastLines(p.log, 12)}
}

// maxLineBytes is the most bytes shown of a log line.
const maxLineBytes = 400

// lastLines returns the last n lines of a file, truncating long ones.
func lastLines(file string, n int) string {
	data, err := os.ReadFile(file)
	if err != nil {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	lines = lines[max(0, len(lines)-n):]
	for i, line := range lines {
		if len(line) > maxLineBytes {
			line = line[:maxLineBytes] + "..."
		}
		lines[i] = "  " + line
	}
	return strings.Join(lines, "\n")
}

// freePorts returns n unused loopback addresses.
func freePorts(n int) ([]string, error) {
	var addresses []string
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		defer l.Close() // keep all open until the end, so no port repeats
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}
