package copies

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/sshconn"
)

// bucket keeps copies in S3-compatible storage. Object writes are atomic. A copy
// exists once its manifest, which is sent last, exists.
type bucket struct {
	client *minio.Client
	name   string
	prefix string // "" or without a slash at either end
	source string // of the credentials, for errors
}

const defaultRegion = "us-east-1"

// attempts limits the tries of a request after connection errors or retryable
// responses. minio backs off between them.
const attempts = 3

func newBucket(c inventory.BackupCopy, at inventory.CopyDestination, baseDir string) (*bucket, error) {
	b := &bucket{name: at.Host, prefix: at.Dir}
	region := c.Region
	if region == "" {
		region = defaultRegion
	}
	address, secure := "s3."+region+".amazonaws.com", true
	if c.Endpoint != "" {
		u, err := url.Parse(c.Endpoint)
		if err != nil {
			return nil, errors.New("endpoint: not a URL") // not quoted: it may hold a password
		}
		address, secure = u.Host, u.Scheme == "https"
	}
	transport, err := transportFor(secure, sshconn.Absolute(c.CAFile, baseDir))
	if err != nil {
		return nil, err
	}
	keys, err := b.credentials(sshconn.Absolute(c.CredentialsFile, baseDir))
	if err != nil {
		return nil, err
	}
	b.client, err = minio.New(address, &minio.Options{Creds: keys, Secure: secure, Region: region, Transport: transport, MaxRetries: attempts})
	return b, err
}

// transportFor returns a transport that trusts the CAs in caFile, or else the system's.
func transportFor(secure bool, caFile string) (*http.Transport, error) {
	t, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return idleTimeoutConn{c}, nil
	}
	if caFile == "" {
		return t, nil
	}
	pem, err := usertext.ReadFile(caFile, usertext.PEM)
	if err != nil {
		return nil, fmt.Errorf("caFile: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("caFile: %s holds no certificate", caFile)
	}
	if t.TLSClientConfig != nil {
		t.TLSClientConfig.RootCAs = pool
	}
	return t, nil
}

// idleTimeout is the idle timeout of a connection. A server may stall in the middle of an object.
const idleTimeout = 2 * time.Minute

// idleTimeoutConn is a connection that extends its deadline on every read and write.
type idleTimeoutConn struct{ net.Conn }

func (l idleTimeoutConn) Read(p []byte) (int, error) {
	if err := l.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return l.Conn.Read(p)
}

func (l idleTimeoutConn) Write(p []byte) (int, error) {
	if err := l.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
		return 0, err
	}
	return l.Conn.Write(p)
}

// credentials loads the keys from the file, else the environment, else
// ~/.aws/credentials. It never falls back to anonymous access.
func (b *bucket) credentials(file string) (keys *credentials.Credentials, err error) {
	keys, _, b.source, err = findCredentials(file)
	return keys, err
}

func findCredentials(file string) (keys *credentials.Credentials, v credentials.Value, source string, err error) {
	if file == "" && os.Getenv("AWS_ACCESS_KEY_ID") != "" {
		keys, source = credentials.NewEnvAWS(), "AWS_ACCESS_KEY_ID of the environment"
	} else {
		source = cmp.Or(file, "~/.aws/credentials")
		keys, err = fileCredentials(file)
	}
	if err == nil {
		v, err = keys.GetWithContext(nil)
	}
	redact.Add(v.SecretAccessKey, v.SessionToken)
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("they are not complete")
	}
	if err != nil {
		err = fmt.Errorf("no credentials in %s: %w\nrun: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file in the format of ~/.aws/credentials in credentialsFile", source, err)
	}
	return keys, v, source, err
}

// BucketKeys returns what another machine needs to reach the bucket: this machine's keys
// in ~/.aws/credentials format, their source, and the CAs. It rejects temporary keys.
func BucketKeys(c inventory.BackupCopy, baseDir string) (keys []byte, source string, ca []byte, err error) {
	_, v, source, err := findCredentials(sshconn.Absolute(c.CredentialsFile, baseDir))
	if err != nil {
		return nil, source, nil, err
	}
	if v.SessionToken != "" {
		return nil, source, nil, fmt.Errorf("the credentials of %s are temporary (there is a session token)", source)
	}
	if strings.ContainsAny(v.AccessKeyID+v.SecretAccessKey, "\n\r") {
		return nil, source, nil, fmt.Errorf("the credentials of %s contain a line break", source)
	}
	if name := sshconn.Absolute(c.CAFile, baseDir); name != "" {
		if _, err = transportFor(true, name); err == nil {
			ca, err = usertext.ReadFile(name, usertext.PEM)
		}
	}
	return fmt.Appendf(nil, "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", v.AccessKeyID, v.SecretAccessKey), source, ca, err
}

func (b *bucket) key(name string) string { return strings.TrimPrefix(path.Join(b.prefix, name), "/") }

func (b *bucket) list(ctx context.Context, dir string) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends a listing that is left early
	var names []string
	at := b.key(dir)
	if at != "" {
		at += "/"
	}
	for o := range b.client.ListObjects(ctx, b.name, minio.ListObjectsOptions{Prefix: at}) {
		if o.Err != nil {
			return nil, b.explain(o.Err)
		}
		if name, is := strings.CutSuffix(strings.TrimPrefix(o.Key, at), "/"); is && name != "" {
			names = append(names, name)
		}
	}
	return names, ctx.Err()
}

func (b *bucket) open(ctx context.Context, file string) (io.ReadCloser, error) {
	o, err := b.client.GetObject(ctx, b.name, b.key(file), minio.GetObjectOptions{})
	if err == nil {
		_, err = o.Stat() // the first request
	}
	if err != nil {
		return nil, b.explain(err)
	}
	return o, nil
}

func (b *bucket) send(ctx context.Context, e backup.Entry, dir string, check func(string, io.Reader) error) error {
	if err := b.claim(ctx, dir, e.Manifest.Digest); err != nil {
		return err
	}
	for _, part := range e.Manifest.Parts() {
		if err := b.upload(ctx, e.Path, dir, part); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
		r, err := b.open(ctx, path.Join(dir, part))
		if err != nil {
			return err
		}
		err = check(part, r)
		r.Close()
		if err != nil {
			// Remove the bad part, so it never counts towards a complete copy.
			return errors.Join(err, b.explain(b.client.RemoveObject(ctx, b.name, b.key(path.Join(dir, part)), minio.RemoveObjectOptions{})))
		}
	}
	b.release(ctx, dir, e.Manifest.Digest)
	return nil
}

// upload sends one file, as a multipart upload if it is large. The server verifies each piece.
// Object Lock requires a checksum, and both old and new servers support Content-MD5.
func (b *bucket) upload(ctx context.Context, from, dir, part string) error {
	src, size, err := openPart(from, part)
	if err != nil {
		return err
	}
	defer src.Close()
	key := b.key(path.Join(dir, part))
	// Incomplete uploads from killed runs are invisible but billed. Ignore errors: the
	// credentials may allow uploading but not this cleanup.
	_ = b.client.RemoveIncompleteUpload(ctx, b.name, key)
	_, err = b.client.PutObject(ctx, b.name, key, src, size, minio.PutObjectOptions{ContentType: "application/octet-stream", SendContentMd5: true})
	return b.explain(err)
}

func (b *bucket) remove(ctx context.Context, dir string, parts []string) error {
	for i := len(parts) - 1; i >= 0; i-- { // manifest first, so the rest no longer counts as a backup
		if err := b.client.RemoveObject(ctx, b.name, b.key(path.Join(dir, parts[i])), minio.RemoveObjectOptions{}); err != nil {
			return b.explain(err)
		}
	}
	return nil
}

// explain translates S3 error codes.
func (b *bucket) explain(err error) error {
	if err == nil {
		return nil
	}
	said := minio.ToErrorResponse(err)
	switch said.Code {
	case minio.NoSuchKey:
		return fmt.Errorf("%s: %w", said.Key, fs.ErrNotExist)
	case minio.NoSuchBucket:
		return fmt.Errorf("there is no bucket %s: %w\nrun: create it, or fix the URL", b.name, err)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", minio.AccessDenied, "InvalidToken", "ExpiredToken":
		return fmt.Errorf("the storage refuses the credentials of %s (%s): %w", b.source, said.Code, err)
	}
	return err
}
