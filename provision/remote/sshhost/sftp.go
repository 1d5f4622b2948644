package sshhost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sftpio"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// sftpSession is the SFTP client of a link, running as root.
type sftpSession struct {
	*sftpio.FileServer
	release func()
}

// sftpClient returns the link's SFTP client, and starts it on first use.
func (h *SSH) sftpClient(ctx context.Context, l *link) (*sftpSession, error) {
	l.sftpMu.Lock()
	defer l.sftpMu.Unlock()
	if l.sftp != nil {
		return l.sftp, nil
	}
	s, release, err := l.newSession(ctx)
	if err != nil {
		return nil, err
	}
	c, err := h.startSFTP(ctx, l, s)
	if err != nil {
		release()
		return nil, fmt.Errorf("start SFTP: %w", err)
	}
	unkept := l.sessions.keep()
	c.release = func() { unkept(); release() }
	l.sftp = c
	return c, nil
}

// dropSFTP forgets a client whose server has gone, so that the next use makes a new one.
func (l *link) dropSFTP(c *sftpSession) {
	l.sftpMu.Lock()
	defer l.sftpMu.Unlock()
	if l.sftp == c {
		l.sftp.release()
		l.sftp = nil
	}
}

// startSFTP runs sftp-server as a root command, because the subsystem would run as the
// login user. The umask keeps new files private.
func (h *SSH) startSFTP(ctx context.Context, l *link, s *ssh.Session) (*sftpSession, error) {
	w, err := s.StdinPipe()
	if err != nil {
		return nil, err
	}
	r, err := s.StdoutPipe()
	if err != nil {
		return nil, err
	}
	errs := &tail{max: stderrKept}
	s.Stderr = errs
	switch {
	case h.facts.SFTPServer != "":
		line, err := h.commandLine([]string{h.facts.SFTPServer, "-u", "0077"}, nil)
		if err != nil {
			return nil, err
		}
		if err := h.start(s, w, line); err != nil {
			return nil, err
		}
	case h.cfg.UsesSudo():
		return nil, errors.New("the host has no sftp-server; install openssh-sftp-server")
	default:
		if err := s.RequestSubsystem("sftp"); err != nil {
			return nil, err
		}
	}
	type made struct {
		c   *sftpio.FileServer
		err error
	}
	ch := make(chan made, 1)
	go func() {
		c, err := sftpio.NewFileServer(r, w, h.cfg.Patience, l.Shut)
		ch <- made{c, err}
	}()
	select {
	case m := <-ch:
		return &sftpSession{FileServer: m.c}, m.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// get reads a file over the link's client.
func (h *SSH) get(ctx context.Context, l *link, name string) ([]byte, error) {
	type read struct {
		content []byte
		err     error
	}
	done := make(chan read, 1)
	go func() {
		content, err := h.getNow(ctx, l, name)
		done <- read{content, err}
	}()
	select {
	case r := <-done:
		return r.content, r.err
	case <-ctx.Done():
		return nil, ctx.Err() // getNow ends with the answer, or with the connection
	}
}

func (h *SSH) getNow(ctx context.Context, l *link, name string) ([]byte, error) {
	c, err := h.sftpClient(ctx, l)
	if err != nil {
		return nil, err
	}
	f, err := c.Open(name)
	switch {
	case errors.Is(err, sftp.ErrSSHFxConnectionLost):
		l.dropSFTP(c)
		return nil, c.Explain(err)
	case errors.Is(err, fs.ErrNotExist):
		if _, e := c.Lstat(name); e == nil { // a dangling link is not a missing file: its target may be unmounted
			return nil, &sftp.StatusError{Code: uint32(sftp.ErrSSHFxFailure)}
		}
		return nil, err
	case err != nil:
		return nil, err
	}
	defer func() { go f.Close() }() // do not wait a round trip for the reply
	var content bytes.Buffer
	content.Grow(oneRequest)
	if _, err = content.ReadFrom(io.LimitReader(f, maxOutput+1)); err == nil && content.Len() > maxOutput {
		err = errTooLarge
	}
	return content.Bytes(), err
}

// oneRequest is the read size that every SFTP server supports.
const oneRequest = 32 << 10

// put writes the file's content to its temporary name.
func put(ctx context.Context, c *sftpSession, f host.File) error {
	done := make(chan error, 1)
	go func() { done <- putNow(ctx, c, f) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err() // putNow ends with its reader, or with the connection
	}
}

func putNow(ctx context.Context, c *sftpSession, f host.File) (err error) {
	src, err := openContent(f)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := c.OpenFile(partName(f.Path), os.O_WRONLY|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	if err := dst.Chmod(0o600); err != nil { // for servers without a umask option
		return err
	}
	return c.Fill(dst, &contextReader{ctx, src})
}

// partName is the temporary name of an upload, in the target directory.
func partName(p string) string {
	return path.Join(path.Dir(p), "."+path.Base(p)+".ha-install-part")
}

// DialFiles opens sshd's SFTP subsystem as cfg's user. It runs no command, so an SFTP-only
// account works. It verifies the host key and returns the same errors as Dial. The
// connection closes when ctx ends or the machine stops answering.
func DialFiles(ctx context.Context, cfg sshconn.Config) (*sftpio.FileServer, error) {
	cfg.Sudo = new(bool)
	h := &SSH{cfg: cfg.WithDefaults()}
	l, err := h.link(ctx)
	if err != nil {
		return nil, err
	}
	silent := fmt.Errorf("%s: its SFTP server has not started within %s", cfg.Name, h.cfg.ConnectTimeout)
	late := time.AfterFunc(h.cfg.ConnectTimeout, func() { l.Shut(silent) })
	c, err := h.sftpClient(ctx, l)
	if !late.Stop() {
		err = silent
	}
	if err != nil {
		h.Close()
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { h.Close() })
	return c.WithClose(func() { stop(); h.Close() }), nil
}
