package sshhost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// Local returns the machine that this process runs on, as root. It runs the same scripts as a
// connection would, so its lock, epoch, journal and steps are those that operators see.
func Local(name string) host.Host {
	h := newSSH(sshconn.Config{Name: name, User: "root"})
	h.local = &link{Conn: &sshconn.Conn{}} // it is never lost
	return h
}

// localCommand runs a line of commandLine.
func localCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", "exec "+line)
	cmd.WaitDelay = time.Second // a child of a killed command may keep its output open
	return cmd
}

func (h *SSH) execLocally(ctx context.Context, _ *link, line string, x execution) ([]byte, error) {
	var out outputBuffer
	errs := &tail{max: stderrKept}
	cmd := localCommand(ctx, line)
	cmd.Stdin = x.stdin
	cmd.Stdout, cmd.Stderr = x.outputs(&out, errs)
	err := cmd.Run()
	switch exit, ended := errors.AsType[*exec.ExitError](err); {
	case err != nil && ctx.Err() != nil:
		return nil, ctx.Err()
	case ended:
		return nil, &host.RunError{Host: h.cfg.Name, Argv: x.argv, Code: exit.ExitCode(), Stderr: withoutNoise(errs.String())}
	case out.over:
		return nil, errTooLarge
	}
	return out.kept.Bytes(), err
}

// holdLocally starts the script that holds the lock. It ends with its input, so also with this process.
func holdLocally(ctx context.Context, line string) (*holdSession, error) {
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	cmd := localCommand(running, line)
	in, err := cmd.StdinPipe()
	var out io.Reader
	if err == nil {
		out, err = cmd.StdoutPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		stop()
		return nil, err
	}
	s := &holdSession{in: in, lines: make(chan string), end: sync.OnceFunc(func() {
		stop()
		_ = cmd.Wait() // it was killed, unless it had ended
	})}
	go s.listen(out, running.Done())
	return s, nil
}

// putLocally writes files under their temporary names, as send does.
func (h *SSH) putLocally(files []host.File) error {
	for _, f := range files {
		if err := writePart(f); err != nil {
			_ = os.Remove(partName(f.Path)) // the next upload would remove it too
			return fmt.Errorf("%s: upload %s: %w", h.cfg.Name, f.Path, err)
		}
	}
	return nil
}

func writePart(f host.File) error {
	content, err := openContent(f)
	if err != nil {
		return err
	}
	defer content.Close()
	part, err := os.OpenFile(partName(f.Path), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(part, content)
	return errors.Join(err, part.Close())
}
