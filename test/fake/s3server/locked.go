package s3server

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"
)

// noChecksum is Amazon's response to an upload without a checksum.
const noChecksum = `<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters</Message></Error>`

// Locked makes a bucket whose objects nobody can delete for a day, and returns an
// endpoint for it that demands a checksum of each upload, as Amazon and Backblaze do. The
// server locks the objects and verifies checksums, but would not demand them by itself.
// The endpoint also rejects conditional writes, which not every storage has.
func (s *Server) Locked(t testing.TB, bucket string) (endpoint string) {
	t.Helper()
	if err := s.Client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{ObjectLocking: true}); err != nil {
		t.Fatal(err)
	}
	if err := s.Client.SetObjectLockConfig(t.Context(), bucket, new(minio.Compliance), new(uint(1)), new(minio.Days)); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(s.CAFile, filepath.Join(filepath.Dir(s.CAFile), "tls.key"))
	if err != nil {
		t.Fatal(err)
	}
	server := httputil.NewSingleHostReverseProxy(s.Client.EndpointURL())
	server.Transport = s.transport
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "" && r.Header.Get("X-Amz-Trailer") == "" {
			_, _ = io.Copy(io.Discard, r.Body)
			http.Error(w, noChecksum, http.StatusBadRequest)
			return
		}
		if r.Method == http.MethodPut && r.Header.Get("If-None-Match") != "" {
			http.Error(w, "<Error><Code>NotImplemented</Code></Error>", http.StatusNotImplemented)
			return
		}
		server.ServeHTTP(w, r)
	}))
	front.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	front.StartTLS()
	t.Cleanup(front.Close)
	return front.URL
}
