package copies

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/ha-install/ha-install/provision/backup"
)

// claimPrefix begins the key of each claim to dir. The backup's digest follows.
func (b *bucket) claimPrefix(dir string) string {
	return b.key(path.Join(path.Dir(dir), "."+path.Base(dir)+".claim-"))
}

// claim reserves dir for one backup. S3 cannot rename, so two uploads of one name would mix their
// parts, and not every storage has conditional writes. Each upload writes its claim before it looks
// for others, so at most one goes on.
func (b *bucket) claim(ctx context.Context, dir, digest string) error {
	ours := b.claimPrefix(dir) + digest
	_, err := b.client.PutObject(ctx, b.name, ours, strings.NewReader(digest), int64(len(digest)), minio.PutObjectOptions{SendContentMd5: true})
	if err != nil {
		return b.explain(err)
	}
	if err = b.checkUncontested(ctx, dir, ours); err != nil {
		b.release(ctx, dir, digest)
	}
	return err
}

// checkUncontested looks for the manifest last: a rival writes it before it releases its claim.
func (b *bucket) checkUncontested(ctx context.Context, dir, ours string) error {
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.claimPrefix(dir)}) {
		if o.Err != nil {
			return b.explain(o.Err)
		}
		if o.Key != ours {
			return fmt.Errorf("%s %w", dir, ErrNameTaken)
		}
	}
	manifest, err := b.open(ctx, path.Join(dir, backup.ManifestFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	manifest.Close()
	return errOvertaken
}

// release ignores errors: the credentials need not allow deleting, and a claim that stays blocks only its own name.
func (b *bucket) release(ctx context.Context, dir, digest string) {
	_ = b.client.RemoveObject(ctx, b.name, b.claimPrefix(dir)+digest, minio.RemoveObjectOptions{})
}
