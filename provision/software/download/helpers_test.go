package download

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const size, half = 20000, 10000

var content = bytes.Repeat([]byte("kubelet"), size)[:size]

func sumOf(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// script answers successive requests. Its last handler repeats.
type script []http.HandlerFunc

func serve(t *testing.T, handlers ...http.HandlerFunc) string {
	var n atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handlers[min(int(n.Add(1)), len(handlers))-1](w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL + "/kubelet"
}

func honest(w http.ResponseWriter, r *http.Request) {
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
}

// reply sends a status, a body and pairs of header names and values.
func reply(status int, body []byte, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(header); i += 2 {
			w.Header().Set(header[i], header[i+1])
		}
		w.WriteHeader(status)
		w.Write(body)
		w.(http.Flusher).Flush()
	}
}

func announce(length int, body []byte) http.HandlerFunc {
	return reply(200, body, "Content-Length", fmt.Sprint(length))
}

var dies = announce(size, content[:half])

func silent(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func stalls(w http.ResponseWriter, r *http.Request) {
	dies(w, r)
	silent(w, r)
}

func newClient(t *testing.T) *Client {
	return New(Options{Cache: t.TempDir(), Patience: 2 * time.Second})
}

func wantFile(t *testing.T, c *Client, url string, want []byte) string {
	t.Helper()
	path, err := c.File(t.Context(), File{URL: url, SHA256: sumOf(want)})
	if got, _ := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes and error %v, want the file", len(got), err)
	}
	return path
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	var e *Error
	if !errors.As(err, &e) {
		t.Fatalf("got %v, want an *Error with %q", err, parts)
	}
	t.Log(err)
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("the error lacks %q", part)
		}
	}
	if strings.Contains(err.Error()+e.URL, "secret") {
		t.Error("the error shows a secret")
	}
}
