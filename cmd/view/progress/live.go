package progress

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
)

// live shows a run on a terminal. Finished phases scroll up as plain lines, and
// running phases update in place below them. It reads no input, sets no terminal
// mode and handles no signals, so no exit path has anything to restore.
type live struct {
	out   *os.File
	plain *plain
	head  RunHead
	prog  *tea.Program  // nil until the run begins, and after its end
	done  chan struct{} // closed when prog has ended
}

func newLive(out *os.File, p *plain) *live { return &live{out: out, plain: p} }

func (l *live) begin(h RunHead) {
	l.head = h
	l.plain.begin(h)
}

func (l *live) event(e phase.Event) {
	if l.prog == nil && e.Kind == phase.Workflow {
		l.start()
	}
	e = l.plain.calm.reword(e)
	line := redact.Text(cli.WithHints(l.plain.out, l.plain.line(e)))
	if l.prog == nil {
		l.plain.print(line)
		return
	}
	l.prog.Send(liveEvent{e, line}) // a no-op if prog has failed
}

func (l *live) start() {
	m := newLiveModel(l.head, l.plain.color, utf8Locale())
	l.prog = tea.NewProgram(m, tea.WithInput(nil), tea.WithOutput(&drawTracker{l.out, &m.drawn}), tea.WithoutSignalHandler(), tea.WithFPS(liveFPS))
	l.done = make(chan struct{})
	go func() {
		defer close(l.done)
		_, _ = l.prog.Run() // a failed view must not stop the run
	}()
}

func (l *live) end(s RunSummary) {
	if l.prog != nil {
		l.prog.Send(liveEnd{})
		<-l.done
		l.prog = nil
	}
	l.plain.end(s)
}

// drawTracker records the first write to the terminal. Until then Bubble Tea assumes
// that it owns the whole screen, and printing a line would push earlier output away.
type drawTracker struct {
	*os.File
	drawn *atomic.Bool
}

func (w *drawTracker) Write(p []byte) (int, error) {
	n, err := w.File.Write(p)
	w.drawn.Store(true)
	return n, err
}

const (
	liveFPS   = 20
	liveFrame = 100 * time.Millisecond // of the spinner
)

type (
	liveEvent struct {
		event phase.Event
		line  string // to scroll up; may be empty
	}
	livePrinted struct{}
	liveTick    time.Time
	liveEnd     struct{}
)

// liveRow is a phase that is running on a host.
type liveRow struct {
	phase, host string
	since       time.Time
	sent        *phase.Transfer
	detail      string // what it waits for, or the last line of its command
	work        string // the last measure of what it waits for, taken at measured
	measured    time.Time
}

// measureShown is how long a measure hides the wait that it explains. The next one comes sooner.
const measureShown = 8 * time.Second

// liveModel is the Bubble Tea model of the live view.
type liveModel struct {
	head          RunHead
	color         bool
	signs         glyphs
	width, height int
	began, now    time.Time
	frame         int
	rows          []*liveRow
	pending       []phase.Target // not started yet
	total, ended  int
	stopping      bool
	drawn         atomic.Bool
	lines         []string // to be scrolled up
	printing      bool     // a line is being printed
	over          bool
}

func newLiveModel(h RunHead, color, utf8 bool) *liveModel {
	m := &liveModel{head: h, color: color, signs: asciiGlyphs, began: h.Time, now: h.Time}
	if utf8 {
		m.signs = utf8Glyphs
	}
	return m
}

func tick() tea.Cmd { return tea.Tick(liveFrame, func(t time.Time) tea.Msg { return liveTick(t) }) }

// Init starts the clock.
func (m *liveModel) Init() tea.Cmd { return tick() }

// Update handles one message. It prints one line at a time, because
// concurrent Bubble Tea commands are not ordered.
func (m *liveModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case liveTick:
		m.now = time.Time(msg)
		m.frame++
		return m, tick()
	case liveEvent:
		m.handle(msg.event)
		if msg.line != "" {
			m.lines = append(m.lines, m.wrapped(msg.line)...)
		}
	case livePrinted:
		m.printing = false
	case liveEnd:
		m.over = true
		m.rows = nil
	}
	return m, m.scroll()
}

// scroll prints one pending line. More might not fit above the view, and would then be lost:
// the screen lags behind the model, so the view's height there is not known.
func (m *liveModel) scroll() tea.Cmd {
	switch {
	case m.printing || !m.drawn.Load():
		return nil
	case len(m.lines) > 0:
		line := cmp.Or(m.lines[0], " ") // Bubble Tea drops an empty one
		m.lines, m.printing = m.lines[1:], true
		return tea.Sequence(tea.Println(line), func() tea.Msg { return livePrinted{} })
	case m.over:
		return tea.Quit
	}
	return nil
}

// wrapped wraps text to the terminal's width, because Bubble Tea counts rows.
func (m *liveModel) wrapped(text string) []string {
	if m.width > 1 {
		text = ansi.Hardwrap(text, m.width-1, true)
	}
	return strings.Split(text, "\n")
}

func (m *liveModel) handle(e phase.Event) {
	if e.Time.After(m.now) {
		m.now = e.Time
	}
	switch e.Kind {
	case phase.Workflow:
		m.pending = nil
		for _, s := range e.Stages {
			m.pending = append(m.pending, s.Phases...)
		}
		m.total, m.ended, m.began = len(m.pending), 0, e.Time
	case phase.Notice:
		names, _ := e.Data[phase.LeftOutKey].([]string)
		m.total -= len(m.pending)
		m.pending = slices.DeleteFunc(m.pending, func(t phase.Target) bool { return slices.Contains(names, t.Host) })
		m.total += len(m.pending)
	case phase.Stopping:
		m.stopping = true
	case phase.Started:
		if i := slices.Index(m.pending, phase.Target{Phase: e.Phase, Host: e.Host}); i >= 0 {
			m.pending = slices.Delete(m.pending, i, i+1)
		}
		m.rows = append(m.rows, &liveRow{phase: e.Phase, host: e.Host, since: e.Time})
	case phase.Finished, phase.Skipped, phase.Failed, phase.Stopped:
		m.ended++
		m.rows = slices.DeleteFunc(m.rows, func(r *liveRow) bool { return r.phase == e.Phase && r.host == e.Host })
	default:
		for _, r := range m.rows {
			if r.phase == e.Phase && r.host == e.Host {
				r.handle(e)
			}
		}
	}
}

func (r *liveRow) handle(e phase.Event) {
	switch e.Kind {
	case phase.Progress:
		if e.Message != "" {
			r.work, r.measured = e.Message, e.Time
			return
		}
		r.sent = e.Transfer
	case phase.Waiting:
		r.detail, r.sent = "waiting for "+format.FirstLine(e.Message), nil
	case phase.Output:
		r.detail = strings.TrimSpace(e.Message)
		if r.sent != nil && r.sent.Done >= r.sent.Total {
			r.sent = nil
		}
	case phase.Undoing:
		r.detail, r.sent = "rolling back after: "+format.FirstLine(e.Message), nil
	}
}

// View renders the part that updates in place. The cursor stays visible at its end.
func (m *liveModel) View() tea.View {
	content := m.content()
	v := tea.NewView(content)
	v.DisableBracketedPasteMode = true
	v.Cursor = tea.NewCursor(0, strings.Count(content, "\n"))
	return v
}

// content renders a headline and as many running phases as fit. It ends with an
// empty line for the cursor.
func (m *liveModel) content() string {
	if m.over || m.width == 0 || m.total == 0 {
		return ""
	}
	rows, more := m.rows, ""
	switch room := m.height - 3; { // headline, cursor, and one line of earlier output
	case room < 1:
		rows = nil
	case len(rows) > room:
		more = fmt.Sprintf("  ... and %d more", len(rows)-(room-1))
		rows = rows[:room-1]
	}
	lines := []string{m.headline()}
	hosts := 0
	for _, r := range m.rows {
		hosts = max(hosts, ansi.StringWidth(r.host))
	}
	last := ""
	for _, r := range rows {
		lines = append(lines, m.row(r, hosts, r.phase != last))
		last = r.phase
	}
	if more != "" {
		lines = append(lines, more)
	}
	for i := range lines {
		lines[i] = ansi.Truncate(lines[i], m.width-1, m.signs.cut)
	}
	return strings.Join(lines, "\n") + "\n"
}

func (m *liveModel) headline() string {
	spin := m.signs.spinner[m.frame%len(m.signs.spinner)]
	line := fmt.Sprintf("%s %s %s  %d of %d steps  %s", paint(m.color, cyan, spin), m.head.Command, m.head.Cluster, m.ended, m.total, elapsedText(m.now.Sub(m.began)))
	if m.stopping {
		return line + "  " + paint(m.color, yellow, "stopping at the next safe point")
	}
	var next []string
	for _, t := range m.pending {
		if !slices.Contains(next, t.Phase) {
			next = append(next, t.Phase)
		}
	}
	if len(next) > 0 {
		line += paint(m.color, dim, "  then "+strings.Join(next, ", "))
	}
	return line
}

func (m *liveModel) row(r *liveRow, hosts int, first bool) string {
	name := r.phase
	if !first {
		name = ""
	}
	line := fmt.Sprintf("  %-13s %-*s %6s  ", name, hosts, r.host, elapsedText(m.now.Sub(r.since)))
	if m.now.Sub(r.measured) < measureShown {
		return line + r.work
	}
	if r.sent == nil {
		return line + paint(m.color, dim, r.detail)
	}
	const bar = 20
	full := 0
	if r.sent.Total > 0 {
		full = int(bar * r.sent.Done / r.sent.Total)
	}
	return line + paint(m.color, cyan, strings.Repeat(m.signs.full, full)) + paint(m.color, dim, strings.Repeat(m.signs.empty, bar-full)) +
		fmt.Sprintf("  %s of %s, %s", units.Bytes(r.sent.Done), units.Bytes(r.sent.Total), units.Rate(r.sent.Rate))
}

// elapsedText shows whole seconds: fractions change too fast to read.
func elapsedText(d time.Duration) string { return max(d, 0).Truncate(time.Second).String() }
