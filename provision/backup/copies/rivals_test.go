package copies

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/fake/s3server"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// haltingFiles calls halt when the snapshot has been read back, before the manifest is sent.
type haltingFiles struct {
	files
	halt func()
}

func (h haltingFiles) send(ctx context.Context, u upload) error {
	readBack := u.readBack
	u.readBack = func(ctx context.Context, dir string, p part) error {
		err := readBack(ctx, dir, p)
		if p.name == u.parts[0].name {
			h.halt()
		}
		return err
	}
	return h.files.send(ctx, u)
}

// sendSnapshot sends a backup as far as its snapshot. finish sends the rest.
func sendSnapshot(p Place, e backup.Entry) (finish func() error) {
	halted, resume, ended := make(chan struct{}), make(chan struct{}), make(chan error)
	arrive := sync.OnceFunc(func() { close(halted) })
	p.files = haltingFiles{p.files, func() { arrive(); <-resume }}
	go func() {
		_, err := p.Send(bg, e, sealed)
		arrive()
		ended <- err
	}()
	<-halted
	return func() error { close(resume); return <-ended }
}

// Two machines that back up in the same second send different backups under one name.
func TestOfTwoUploadsWithOneNameOneStaysWholeAndOneIsRefused(t *testing.T) {
	storage, server := s3server.New(t, "backups"), sshd.New(t, sshd.Options{})
	locked := s3At(storage, "s3://locked")
	locked.Endpoint = storage.Locked(t, "locked")
	t.Run("S3 without conditional writes", func(t *testing.T) {
		race(t, opens(t, locked), [2]backup.Entry{newBackup(t, t.TempDir(), aday, 0), newBackup(t, t.TempDir(), aday, 1<<20)}, 1)
	})
	for pieces, size := range map[string]int{"one piece": 1 << 20, "several pieces": 20 << 20} {
		rivals := [2]backup.Entry{newBackup(t, t.TempDir(), aday, 0), newBackup(t, t.TempDir(), aday, size)}
		for first, order := range []string{"in order", "overtaken"} {
			t.Run("S3, "+pieces+", "+order, func(t *testing.T) {
				race(t, opens(t, s3At(storage, "s3://backups"+t.TempDir())), rivals, first)
			})
			t.Run("SFTP, "+pieces+", "+order, func(t *testing.T) {
				race(t, opens(t, sftpAt(t, server, t.TempDir())), rivals, first)
			})
		}
	}
}

// The later upload had seen no copy, and reaches the bucket after the earlier one has released its claim.
func TestALateUploadLeavesAFinishedCopyAlone(t *testing.T) {
	storage := s3server.New(t, "backups")
	p, dir := opens(t, s3At(storage, "s3://backups")), "prod/"+backup.Name(aday)
	early, late := newBackup(t, t.TempDir(), aday, 0), newBackup(t, t.TempDir(), aday, 1<<20)
	if _, err := p.Send(bg, early, sealed); err != nil {
		t.Fatal(err)
	}
	if err := p.files.send(bg, p.newUpload(bg, late, sealed, Copy{Dir: dir})); !errors.Is(err, ErrNameTaken) {
		t.Errorf("the late upload: %v", err)
	}
	if there, err := p.Send(bg, early, sealed); !there || err != nil {
		t.Errorf("the early copy: there %v, %v", there, err)
	}
	for o := range storage.Client.ListObjects(bg, "backups", minio.ListObjectsOptions{Prefix: "prod/."}) {
		t.Errorf("a claim is left: %s, %v", o.Key, o.Err)
	}
}

// race begins both uploads, and then finishes the one with the index first before the other.
func race(t *testing.T, p *Place, rivals [2]backup.Entry, first int) {
	t.Helper()
	finish := [2]func() error{sendSnapshot(*p, rivals[0]), sendSnapshot(*p, rivals[1])}
	var sent []string
	for _, i := range []int{first, 1 - first} {
		if err := finish[i](); err == nil {
			sent = append(sent, rivals[i].Manifest.Digest)
		} else if !errors.Is(err, ErrNameTaken) {
			t.Errorf("upload %d does not name the cause: %v", i, err)
		}
	}
	found, err := p.List(bg, "prod")
	if err != nil || len(found) != 1 {
		t.Fatalf("copies: %+v, %v", found, err)
	}
	if len(sent) != 1 || sent[0] != found[0].Manifest.Digest {
		t.Errorf("reported as sent: %.12s, stored: %.12s", sent, found[0].Manifest.Digest)
	}
	if err := found[0].Check(bg); err != nil {
		t.Errorf("the copy is damaged: %v", err)
	}
}
