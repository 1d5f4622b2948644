package download

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestAHitIsRehashed(t *testing.T) {
	c := newClient(t)
	file := wantFile(t, c, serve(t, honest), content)
	wantFile(t, c, serve(t, http.NotFound), content)
	if c.meter.totals.Files != 1 {
		t.Errorf("a hit counts: %+v", c.meter.totals)
	}
	if err := os.WriteFile(file, changed, 0o644); err != nil {
		t.Fatal(err)
	}
	wantFile(t, c, serve(t, honest), content)
}

func TestTheNextRunResumes(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	url := serve(t, stalls, honest)
	first := New(Options{Cache: t.TempDir(), Progress: func(Progress) { cancel() }})
	if _, err := first.File(ctx, File{URL: url, SHA256: sumOf(content)}); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want a cancellation", err)
	}
	second := New(Options{Cache: first.cache})
	wantFile(t, second, url, content)
	if first.Fetched() == 0 || first.Fetched()+second.Fetched() != size {
		t.Errorf("fetched %d and %d, want %d in all", first.Fetched(), second.Fetched(), size)
	}
}

// Clients share only the directory, as processes do.
func TestClientsShareOneDownload(t *testing.T) {
	cache, url := t.TempDir(), serve(t, dies, honest, http.NotFound)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() { wantFile(t, New(Options{Cache: cache}), url, content) })
	}
	wg.Wait()
}

func TestFourAtOnce(t *testing.T) {
	var active atomic.Int32
	full := make(chan struct{})
	release := sync.OnceFunc(func() { time.AfterFunc(100*time.Millisecond, func() { close(full) }) })
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		defer active.Add(-1)
		if n := active.Add(1); n == 4 {
			release()
		} else if n > 4 {
			t.Errorf("%d requests at once", n)
		}
		select {
		case <-full:
			fmt.Fprint(w, path.Base(r.URL.Path))
		case <-r.Context().Done():
		}
	})
	c := New(Options{Cache: t.TempDir()})
	var wg sync.WaitGroup
	for n := range 10 {
		wg.Go(func() { wantFile(t, c, fmt.Sprint(url, "/", n), fmt.Append(nil, n)) })
	}
	wg.Wait()
}

func TestASumIsMandatory(t *testing.T) {
	for _, sum := range []string{"", "../file"} {
		_, err := newClient(t).File(t.Context(), File{URL: serve(t, honest), SHA256: sum})
		wantError(t, err, "invalid sha256")
	}
}
