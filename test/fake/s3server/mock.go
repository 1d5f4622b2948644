package s3server

import (
	"encoding/pem"
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

// Mock is one bucket whose objects are the files of a directory. It needs no compiled server, and a test can damage
// its objects or answer in its place. It checks no signature, and takes no uploads in pieces.
type Mock struct {
	Root string
	Copy inventory.BackupCopy // reaches it

	mu        sync.Mutex
	requests  []string
	intercept func(http.ResponseWriter, *http.Request) (answered bool)
}

const mockBucket = "backups"

// NewMock starts one on loopback, which ends with the test.
func NewMock(t testing.TB) *Mock {
	t.Helper()
	m, dir := &Mock{Root: t.TempDir()}, t.TempDir()
	server := httptest.NewTLSServer(http.HandlerFunc(m.serve))
	t.Cleanup(server.Close)
	m.Copy = inventory.BackupCopy{
		To: "s3://" + mockBucket, Endpoint: server.URL, CAFile: filepath.Join(dir, "ca.crt"), CredentialsFile: filepath.Join(dir, "credentials"),
	}
	write(t, m.Copy.CAFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	write(t, m.Copy.CredentialsFile, "[default]\naws_access_key_id = tester\naws_secret_access_key = not-a-secret-of-anybody\n")
	return m
}

// Intercept shows each request to f first.
func (m *Mock) Intercept(f func(http.ResponseWriter, *http.Request) (answered bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.intercept = f
}

// Requests returns the methods and URLs since its last call.
func (m *Mock) Requests() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.requests
	m.requests = nil
	return all
}

// Refuse answers with one of S3's errors.
func Refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

func (m *Mock) serve(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	m.requests = append(m.requests, r.Method+" "+r.URL.String())
	intercept := m.intercept
	m.mu.Unlock()
	if intercept != nil && intercept(w, r) {
		return
	}
	key, query := strings.TrimPrefix(r.URL.Path, "/"+mockBucket+"/"), r.URL.Query()
	var err error
	switch file := filepath.Join(m.Root, filepath.Clean("/"+key)); {
	case query.Has("list-type"):
		err = m.list(w, query.Get("prefix"), query.Get("delimiter") != "")
	case len(query) > 0:
		Refuse(w, http.StatusNotImplemented, "NotImplemented", "the mock lacks this")
	case r.Method == http.MethodPut:
		err = m.put(file, r.Body)
	case r.Method == http.MethodDelete: // like Google, it fails for a missing object
		if err = os.Remove(file); err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	default:
		if _, err = os.Stat(file); err == nil {
			http.ServeFile(w, r, file)
		}
	}
	if os.IsNotExist(err) {
		Refuse(w, http.StatusNotFound, "NoSuchKey", "no such key")
	} else if err != nil {
		Refuse(w, http.StatusInternalServerError, "InternalError", err.Error())
	}
}

func (m *Mock) put(file string, body io.Reader) error {
	data, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	draft := filepath.Join(filepath.Dir(m.Copy.CAFile), "draft")
	if err := os.WriteFile(draft, data, 0o600); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return os.Rename(draft, file)
}

func (m *Mock) list(w io.Writer, prefix string, delimited bool) error {
	type object struct {
		Key  string
		Size int64
	}
	type common struct{ Prefix string }
	var result struct {
		XMLName        xml.Name `xml:"ListBucketResult"`
		Contents       []object
		CommonPrefixes []common
	}
	err := fs.WalkDir(os.DirFS(m.Root), ".", func(key string, d fs.DirEntry, _ error) error {
		rest, matches := strings.CutPrefix(key, prefix)
		if !matches || d == nil || d.IsDir() {
			return nil
		}
		if dir, _, deeper := strings.Cut(rest, "/"); deeper && delimited {
			result.CommonPrefixes = slices.Compact(append(result.CommonPrefixes, common{prefix + dir + "/"}))
		} else if info, err := d.Info(); err == nil { // else it was deleted meanwhile
			result.Contents = append(result.Contents, object{key, info.Size()})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return xml.NewEncoder(w).Encode(result)
}
