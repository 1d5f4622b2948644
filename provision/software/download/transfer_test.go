package download

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var changed = append([]byte("X"), content[1:]...)

// trickles takes longer than the patience.
func trickles(w http.ResponseWriter, _ *http.Request) {
	for chunk := range slices.Chunk(content, size/25) {
		w.Write(chunk)
		w.(http.Flusher).Flush()
		time.Sleep(100 * time.Millisecond)
	}
}

func TestFileRecovers(t *testing.T) {
	hangsUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	for name, tc := range map[string]struct {
		script  script
		fetched int64
		note    string
	}{
		"dies in the middle":       {script{dies, honest}, size, "resuming kubelet at 10 kB"},
		"stalls in the middle":     {script{stalls, honest}, size, "resuming"},
		"stalls at first":          {script{silent, honest}, size, "does not answer"},
		"hangs up":                 {script{hangsUp, honest}, size, "does not answer"},
		"trickles":                 {script{trickles}, size, ""},
		"limits requests":          {script{reply(429, nil, "Retry-After", "1"), honest}, size, "limits requests; waiting 1s"},
		"is unavailable":           {script{reply(503, nil), reply(502, nil), honest}, size, "answered 502"},
		"ignores the range":        {script{dies, reply(200, content)}, half + size, ""},
		"answers a range 400":      {script{dies, reply(400, nil), honest}, half + size, ""},
		"answers a range 416":      {script{dies, reply(416, nil), honest}, half + size, ""},
		"sends another range":      {script{dies, reply(206, content[1:], "Content-Range", "bytes 1-19999/20000"), honest}, half + size, ""},
		"damaged the old part":     {script{announce(size, changed[:half]), honest}, 2 * size, ""},
		"only overstates the size": {script{announce(size+1, content)}, size, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var notes string
			var last Progress
			c := newClient(t)
			c.meter.report = func(p Progress) { notes, last = notes+p.Note, p }
			wantFile(t, c, serve(t, tc.script...), content)
			if c.Fetched() != tc.fetched || !strings.Contains(notes, tc.note) {
				t.Errorf("fetched %d with notes %q, want %d and %q", c.Fetched(), notes, tc.fetched, tc.note)
			}
			if last != (Progress{Done: size, Total: size, Files: 1, FilesDone: 1}) {
				t.Errorf("last progress: %+v", last)
			}
		})
	}
}

func TestFileFails(t *testing.T) {
	for name, tc := range map[string]struct {
		handler http.HandlerFunc
		size    int64
		want    string
	}{
		"always dies":           {dies, 0, "stopped after 10 kB"},
		"always stalls":         {stalls, 0, "sent nothing for 1s"},
		"never answers":         {silent, 0, "sent nothing for 1s"},
		"changes a byte":        {reply(200, changed), 0, sumOf(changed) + ", expected " + sumOf(content)},
		"always limits":         {reply(429, nil), 0, "429 Too Many Requests"},
		"limits for an hour":    {reply(429, nil, "Retry-After", "3600"), 0, "try again in 1h"},
		"announces more":        {announce(size+1, content), size, "too large"},
		"announces a terabyte":  {announce(1e12, content), 0, "too large"},
		"sends more":            {reply(200, bytes.Repeat(content, 2)), size, "too large"},
		"sends less":            {announce(half, content[:half]), size, "sent 10000 bytes, expected 20000"},
		"sends less, unknown":   {announce(half, content[:half]), 0, "its 10000 bytes have sha256"},
		"is empty":              {reply(200, nil), 0, "empty"},
		"lacks the file":        {http.NotFound, 0, "404"},
		"always answers 416":    {reply(416, nil), 0, "416"},
		"redirects to itself":   {reply(302, nil, "Location", "/kubelet?secret"), 0, "loop"},
		"redirects to nonsense": {reply(302, nil, "Location", "/%zz?secret"), 0, "Location"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, url := newClient(t), serve(t, tc.handler)
			_, err := c.File(t.Context(), File{URL: url, SHA256: sumOf(content), Size: tc.size})
			wantError(t, err, url, tc.want)
			if IsNotFound(err) != (tc.want == "404") {
				t.Errorf("IsNotFound = %v", IsNotFound(err))
			}
			if files, _ := filepath.Glob(c.cache + "/sha256/*"); files != nil || c.meter.totals != (Progress{}) {
				t.Errorf("left files %v and totals %+v", files, c.meter.totals)
			}
			wantFile(t, c, serve(t, honest), content)
		})
	}
}

func TestResumeAsksForANewRedirect(t *testing.T) {
	once := func(h http.HandlerFunc) http.HandlerFunc {
		return reply(302, nil, "Location", serve(t, h, reply(403, nil)))
	}
	c := newClient(t)
	wantFile(t, c, serve(t, once(dies), once(honest)), content)
	if c.Fetched() != size {
		t.Errorf("fetched %d: the redirect lost the range", c.Fetched())
	}
}

func TestContentEncodingIsNotUnpacked(t *testing.T) {
	var tgz bytes.Buffer
	w := gzip.NewWriter(&tgz)
	w.Write(content)
	w.Close()
	wantFile(t, newClient(t), serve(t, reply(200, tgz.Bytes(), "Content-Encoding", "gzip")), tgz.Bytes())
}
