package copies

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/minio/minio-go/v7"
)

func (b *bucket) send(ctx context.Context, u upload) error {
	if err := b.line.promptly(ctx, 0, func(ctx context.Context) error { return b.claim(ctx, u) }); err != nil {
		return err
	}
	for i, p := range u.parts {
		file := path.Join(u.dir, p.name)
		if err := p.pipe(func(r io.Reader) error { return b.upload(ctx, file, r) }); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		// A bad part must not count towards a complete copy. Only the snapshot's name is this upload's alone.
		err := u.readBack(ctx, u.dir, p)
		if err != nil && (i == 0 || IsDamage(err)) {
			return errors.Join(err, b.remove(ctx, u.dir, []string{p.name}))
		}
		if err != nil {
			return err
		}
	}
	b.tidy(ctx, func(ctx context.Context) error { return b.delete(ctx, claimPrefix(u.dir)+u.digest) })
	b.tidy(ctx, func(ctx context.Context) error { return b.abortUploads(ctx, u.dir) })
	return nil
}

// tidy ignores errors: the credentials may allow uploading but not the cleanup. It also runs after ctx has ended.
func (b *bucket) tidy(ctx context.Context, cleanup func(context.Context) error) {
	_ = b.line.promptly(context.WithoutCancel(ctx), 0, cleanup)
}

// claimPrefix begins the name of each claim to dir. The backup's digest follows.
func claimPrefix(dir string) string {
	return path.Join(path.Dir(dir), "."+path.Base(dir)+".claim-")
}

// claim reserves a name for one backup. S3 cannot rename, so two uploads of one name would mix their
// parts, and not every storage has conditional writes. Each upload writes its claim before it looks
// for others, so at most one backup goes on. A claim that stays blocks only its own name.
func (b *bucket) claim(ctx context.Context, u upload) error {
	ours := claimPrefix(u.dir) + u.digest
	if err := b.put(ctx, ours, []byte(u.digest)); err != nil {
		return err
	}
	err := b.checkUncontested(ctx, u)
	if err != nil {
		_ = b.delete(ctx, ours) // the credentials need not allow deleting
	}
	return err
}

// checkUncontested looks for the manifest last: a rival writes it before it releases its claim.
func (b *bucket) checkUncontested(ctx context.Context, u upload) error {
	claims, err := b.list(ctx, b.key(claimPrefix(u.dir)), false)
	if err != nil {
		return err
	}
	delete(claims, u.digest)
	if len(claims) > 0 {
		return fmt.Errorf("%s %w", u.dir, ErrNameTaken)
	}
	return u.checkVacant(ctx)
}

// pieceBytes is what an upload keeps in memory. S3 takes 10,000 pieces.
const pieceBytes = 16 << 20

// upload sends a stream of unknown length, in pieces if it is large. The library's own way would take 500 MB of memory
// by default, and sends no checksum to Google.
func (b *bucket) upload(ctx context.Context, file string, r io.Reader) error {
	var piece bytes.Buffer
	if _, err := piece.ReadFrom(io.LimitReader(r, pieceBytes)); err != nil {
		return err
	}
	if piece.Len() < pieceBytes {
		return b.put(ctx, file, piece.Bytes())
	}
	var id string
	err := b.do(ctx, func(s3 minio.Core) (err error) {
		id, err = s3.NewMultipartUpload(ctx, b.name, b.key(file), minio.PutObjectOptions{ContentType: contentType})
		return err
	})
	if err != nil {
		return err
	}
	if err = b.uploadPieces(ctx, b.key(file), id, &piece, r); err != nil {
		b.tidy(ctx, func(ctx context.Context) error {
			return b.client.Load().AbortMultipartUpload(ctx, b.name, b.key(file), id)
		})
	}
	return err
}

// uploadPieces sends piece, and then the rest of the stream through the same buffer.
func (b *bucket) uploadPieces(ctx context.Context, key, id string, piece *bytes.Buffer, rest io.Reader) error {
	var sent []minio.CompletePart
	for piece.Len() > 0 {
		sum := md5.Sum(piece.Bytes())
		how := minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum[:])}
		done := minio.CompletePart{PartNumber: len(sent) + 1}
		err := b.do(ctx, func(s3 minio.Core) error {
			stored, err := s3.PutObjectPart(ctx, b.name, key, id, done.PartNumber, bytes.NewReader(piece.Bytes()), int64(piece.Len()), how)
			done.ETag = stored.ETag
			return err
		})
		if err != nil {
			return err
		}
		sent = append(sent, done)
		piece.Reset()
		if _, err := piece.ReadFrom(io.LimitReader(rest, pieceBytes)); err != nil {
			return err
		}
	}
	return b.do(ctx, func(s3 minio.Core) error {
		_, err := s3.CompleteMultipartUpload(ctx, b.name, key, id, sent, minio.PutObjectOptions{})
		return err
	})
}

// abortUploads ends the other uploads into dir. Those of killed runs are invisible, but billed.
func (b *bucket) abortUploads(ctx context.Context, dir string) error {
	s3 := b.client.Load()
	found, err := s3.ListMultipartUploads(ctx, b.name, b.key(dir)+"/", "", "", "", 1000)
	for _, other := range found.Uploads {
		err = errors.Join(err, s3.AbortMultipartUpload(ctx, b.name, other.Key, other.UploadID))
	}
	return err
}
