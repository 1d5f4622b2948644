package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/ha-install/ha-install/provision/backup"
)

// claimFile names the object that holds the digest of the backup which is being sent to dir.
func claimFile(dir string) string {
	return path.Join(path.Dir(dir), "."+path.Base(dir)+".claim")
}

// claim reserves dir for one backup. S3 cannot rename, so two uploads of one name would mix their
// parts. The parts cannot be written conditionally: the client drops that from multipart uploads.
func (b *bucket) claim(ctx context.Context, dir, digest string) error {
	onlyIfNew := minio.PutObjectOptions{SendContentMd5: true}
	onlyIfNew.SetMatchETagExcept("*")
	// Only the holder counts. It may be an interrupted upload of this backup, or nobody if the
	// storage rejects conditional writes. Any other fault also fails the upload.
	_, _ = b.client.PutObject(ctx, b.name, b.key(claimFile(dir)), strings.NewReader(digest), int64(len(digest)), onlyIfNew)
	switch holder, err := b.beginning(ctx, claimFile(dir), len(digest)); {
	case err != nil:
		return err
	case holder != "" && holder != digest:
		return fmt.Errorf("%s %w", dir, ErrNameTaken)
	}
	// An earlier holder may have finished since the caller looked.
	manifest, err := b.beginning(ctx, path.Join(dir, backup.ManifestFile), 1)
	if manifest != "" {
		b.release(ctx, dir)
		return errOvertaken
	}
	return err
}

// release ignores errors: the credentials need not allow deleting, and a claim that stays is harmless.
func (b *bucket) release(ctx context.Context, dir string) {
	_ = b.client.RemoveObject(ctx, b.name, b.key(claimFile(dir)), minio.RemoveObjectOptions{})
}

// beginning returns up to size bytes of a file, and none if it is missing.
func (b *bucket) beginning(ctx context.Context, file string, size int) (string, error) {
	r, err := b.open(ctx, file)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(r, int64(size)))
	return string(data), b.explain(err)
}
