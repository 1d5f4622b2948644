package tables

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
)

// StatusView prints one status, or every round of --watch.
type StatusView struct {
	out     io.Writer
	json    bool
	watch   bool
	inPlace bool
	brief   bool // one screen, in the place of all tables
	size    func() (width, height int)
	before  *status.Status
	// recent holds the latest changes, newest last, so that they survive a redraw.
	recent []string
	rounds int
}

// NewStatusView returns a view that redraws in place when it watches on a terminal.
func NewStatusView(out io.Writer, json, watch bool) *StatusView {
	v := &StatusView{out: out, json: json, watch: watch}
	if f, ok := redact.Unwrap(out).(*os.File); ok && !json && term.IsTerminal(int(f.Fd())) {
		v.inPlace, v.brief = watch, true
		v.size = func() (int, int) {
			width, height, err := term.GetSize(int(f.Fd()))
			if err != nil {
				return 0, 0
			}
			return width, height
		}
	}
	return v
}

// Widen makes the view show every table on a terminal too.
func (v *StatusView) Widen() { v.brief = false }

// Show writes one round.
func (v *StatusView) Show(st status.Status) error {
	if v.before != nil {
		st.Changes = st.Since(*v.before)
	}
	v.before = &st
	v.rounds++
	if v.json {
		return writeStatusJSON(v.out, st, v.watch)
	}
	var b strings.Builder
	if v.watch && !v.inPlace {
		if v.rounds > 1 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "== %s\n", st.At.Local().Format(time.DateTime))
	}
	render := renderStatus
	if v.brief && st.State == quorum.Pass {
		render = renderBrief
	} else if v.brief {
		render = renderAnswer
	}
	if err := render(&b, v.withHints(st)); err != nil {
		return err
	}
	if st.Unapplied != "" {
		b.WriteString(st.Unapplied + "\n")
	}
	if v.inPlace {
		v.remember(st)
		return v.frame(b.String(), st)
	}
	if v.rounds > 1 {
		b.WriteString(changesText(st.Changes))
	}
	_, err := io.WriteString(v.out, b.String())
	return err
}

// withHints gives the sentences their final length, before they are wrapped.
func (v *StatusView) withHints(st status.Status) status.Status {
	st.Problems, st.Warnings, st.Quorum.Warnings = slices.Clone(st.Problems), slices.Clone(st.Warnings), slices.Clone(st.Quorum.Warnings)
	for _, sentences := range [][]string{st.Problems, st.Warnings, st.Quorum.Warnings} {
		for i, text := range sentences {
			sentences[i] = cli.WithHints(v.out, text)
		}
	}
	return st
}

func changesText(changes []status.Change) string {
	if len(changes) == 0 {
		return "no change since the last round\n"
	}
	text := "changed since the last round:\n"
	for _, c := range changes {
		text += "  " + c.String() + "\n"
	}
	return text
}

// keepChanges is how many changes a terminal shows.
const keepChanges = 8

func (v *StatusView) remember(st status.Status) {
	for _, c := range st.Changes {
		v.recent = append(v.recent, st.At.Local().Format(time.TimeOnly)+"  "+c.String())
	}
	v.recent = v.recent[max(0, len(v.recent)-keepChanges):]
}

// The few control sequences that refreshing in place needs. The terminal's
// modes are left as they are, so that an interrupt leaves nothing to repair.
const (
	home       = "\x1b[H"
	clearAll   = "\x1b[2J"
	clearRight = "\x1b[K"
	clearBelow = "\x1b[J"
)

// frame redraws the screen. It drops lines from the middle, so that the verdict at
// the top and the changes at the bottom stay visible.
func (v *StatusView) frame(text string, st status.Status) error {
	lines := strings.Split(strings.TrimRight(redact.Text(text), "\n"), "\n")
	tail := []string{fmt.Sprintf("%s  round %d  Ctrl-C to quit", st.At.Local().Format(time.DateTime), v.rounds)}
	if len(v.recent) > 0 {
		tail = append(append([]string{"changes:"}, v.recent...), tail...)
	}
	lines = fit(lines, append([]string{""}, tail...), v.size)
	var b strings.Builder
	if v.rounds == 1 {
		b.WriteString(clearAll)
	}
	b.WriteString(home)
	for _, l := range lines {
		b.WriteString(l + clearRight + "\n")
	}
	b.WriteString(clearBelow)
	_, err := io.WriteString(v.out, b.String())
	return err
}

// fit truncates lines to the terminal's width and drops excess lines above tail. The
// last row stays free for the cursor.
func fit(lines, tail []string, size func() (int, int)) []string {
	width, height := size()
	if height > 0 && len(lines)+len(tail) > height-1 {
		room := max(height-2-len(tail), 0)
		left := len(lines) - min(room, len(lines))
		lines = append(lines[:min(room, len(lines)):min(room, len(lines))], fmt.Sprintf("... %d more lines", left))
	}
	all := append(lines, tail...)
	for i, l := range all {
		if r := []rune(l); width > 0 && len(r) > width {
			all[i] = string(r[:width-1]) + "…"
		}
	}
	return all
}
