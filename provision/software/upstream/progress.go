package upstream

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/software/download"
)

// logEvery is how often progress gets a line where it cannot overwrite the last one.
const logEvery = 5 * time.Second

// progress prints the state of the downloads.
type progress struct {
	out      io.Writer
	terminal bool

	mu      sync.Mutex
	logged  time.Time
	pending bool // the cursor is on a line of progress
}

func newProgress(out io.Writer) *progress {
	if out == nil {
		out = io.Discard
	}
	file, _ := redact.Unwrap(out).(*os.File)
	return &progress{out: out, terminal: file != nil && term.IsTerminal(int(file.Fd())) && os.Getenv("TERM") != "dumb"}
}

const eraseLine = "\r\x1b[K"

func (p *progress) show(now download.Progress) {
	if now.Note != "" {
		p.say(now.Note)
		return
	}
	if now.Total == 0 {
		return
	}
	line := fmt.Sprintf("downloading: %s of %s, %d of %d files", units.Bytes(now.Done), units.Bytes(now.Total), now.FilesDone, now.Files)
	if left := now.Left.Round(time.Second); left > 0 {
		line += fmt.Sprintf(", %s left", left)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.terminal:
		fmt.Fprint(p.out, eraseLine, line)
		p.pending = true
	case time.Since(p.logged) >= logEvery:
		fmt.Fprintln(p.out, line)
		p.logged = time.Now()
	}
}

func (p *progress) summarize(version string, bytes int64, took time.Duration, dir string) {
	if bytes > 0 {
		p.say(fmt.Sprintf("downloaded %s for Kubernetes %s in %s, to %s", units.Bytes(bytes), version, took.Round(100*time.Millisecond), dir))
	}
}

func (p *progress) say(line string) { p.print(line + "\n") }

func (p *progress) clear() { p.print("") }

func (p *progress) print(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending {
		text, p.pending = eraseLine+text, false
	}
	fmt.Fprint(p.out, text)
}
