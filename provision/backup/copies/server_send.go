package copies

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"time"

	"github.com/pkg/sftp"

	"github.com/ha-install/ha-install/provision/backup"
)

func (s *server) send(ctx context.Context, u upload) error {
	if err := s.MkdirAll(s.at(path.Dir(u.dir))); err != nil {
		return fmt.Errorf("make %s: %w", s.at(path.Dir(u.dir)), err)
	}
	draft := draftOf(u)
	if err := s.clear(ctx, draft); err != nil {
		return err
	}
	if err := s.Mkdir(s.at(draft)); err != nil {
		return fmt.Errorf("make %s: %w", s.at(draft), err)
	}
	err := s.fill(ctx, draft, u)
	if err == nil {
		err = s.publish(ctx, draft, u)
	}
	if err != nil {
		_ = s.clear(ctx, draft) // on failure, a later run cleans up
		return err
	}
	s.sweep(ctx, u.dir)
	return nil
}

// draftOf names the hidden directory of an upload. Each sender has its own, so two masters do not disturb each other,
// and a sender that tries again frees the space of its last attempt.
func draftOf(u upload) string {
	machine, _ := os.Hostname() // without one, only the path tells the senders apart
	sender := sha256.Sum256([]byte(u.digest + "\n" + machine + "\n" + u.from))
	return path.Join(path.Dir(u.dir), fmt.Sprintf(".%s.%x%s", path.Base(u.dir), sender[:6], partSuffix))
}

// publish gives a complete draft its name. SFTP does not say why a rename has failed: the name may be in use, or the
// server cannot rename directories. The files then move one by one.
func (s *server) publish(ctx context.Context, draft string, u upload) error {
	if s.Rename(s.at(draft), s.at(u.dir)) == nil {
		return nil
	}
	if err := u.checkVacant(ctx); err != nil {
		return err
	}
	if err := s.MkdirAll(s.at(u.dir)); err != nil {
		return fmt.Errorf("make %s: %w", s.at(u.dir), err)
	}
	if err := s.restrict(u.dir, 0o700); err != nil {
		return err
	}
	for _, p := range u.parts {
		if err := s.move(path.Join(draft, p.name), path.Join(u.dir, p.name)); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil // sweep removes the draft
}

func (s *server) fill(ctx context.Context, draft string, u upload) error {
	if err := s.restrict(draft, 0o700); err != nil {
		return err
	}
	if err := s.checkSpace(draft, u); err != nil {
		return err
	}
	for _, p := range u.parts {
		if err := s.upload(ctx, draft, p); err != nil {
			return err
		}
		if err := u.readBack(ctx, draft, p); err != nil {
			return err
		}
	}
	return nil
}

// checkSpace checks that all parts fit, if the server reports its free space.
// If the plain backup would not, it compresses once more to learn the true size.
func (s *server) checkSpace(draft string, u upload) error {
	if full := s.noSpaceError(draft, u.bytes); full == nil || s.plain {
		return full
	}
	var need summer
	for _, p := range u.parts {
		if err := p.write(&need); err != nil {
			return err
		}
	}
	return s.noSpaceError(draft, need.bytes)
}

func (s *server) upload(ctx context.Context, draft string, p part) error {
	err := p.pipe(func(r io.Reader) error { return s.create(path.Join(draft, p.name), s.line.reader(ctx, r)) })
	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case errors.Is(err, sftp.ErrSSHFxConnectionLost), errors.Is(err, io.EOF):
		return fmt.Errorf("%s: the connection was lost during the upload: %w", p.name, err)
	}
	if full := s.noSpaceError(draft, 1<<20); full != nil { // SFTP itself only says "failure"
		return full
	}
	return fmt.Errorf("%s: %w", p.name, err)
}

// abandonedAfter is the age after which a hidden directory counts as abandoned.
const abandonedAfter = 24 * time.Hour

// sweep removes abandoned uploads, and the other uploads of the copy in newest. It ignores errors.
// newest was just written, so its modification time serves as the server's clock.
func (s *server) sweep(ctx context.Context, newest string) {
	now, err := s.Stat(s.at(newest))
	if err != nil {
		return
	}
	found, _ := s.readDir(ctx, path.Dir(newest))
	for _, info := range found {
		useless := now.ModTime().Sub(info.ModTime()) > abandonedAfter || strings.HasPrefix(info.Name(), "."+path.Base(newest)+".")
		if info.IsDir() && backup.IsDraftName(info.Name()) && useless {
			_ = s.clear(ctx, path.Join(path.Dir(newest), info.Name()))
		}
	}
}
