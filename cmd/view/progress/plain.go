package progress

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
)

// plain shows a run as lines for people and log files.
type plain struct {
	out    io.Writer
	color  bool
	lines  bool                 // show the output of long commands
	none   string               // the message for a run that changes nothing
	waits  map[string]string    // wordsOf the last waiting message of each phase
	shown  map[string]time.Time // when each piece of measured work last got a line
	proof  string               // the last that was shown, unless something has changed since
	crowds crowds
	quiet  bool  // leave out what is expected
	calm   *calm // set by begin, if quiet
}

// PlainEvents returns an event handler that prints plain lines, without a summary.
func PlainEvents(out io.Writer, verbose bool) func(phase.Event) {
	p := &plain{out: out, lines: verbose}
	p.begin(RunHead{})
	return p.event
}

// sent is how much a phase has sent; "" for one that sent nothing.
func sent(t *phase.Transfer) string {
	if t == nil {
		return ""
	}
	return fmt.Sprintf("  %s, %s", units.Bytes(t.Done), units.Rate(t.Rate))
}

// wordsOf is the same for messages that differ only in the order of a list, such as a certificate's names.
func wordsOf(message string) string {
	return strings.Join(slices.Sorted(strings.FieldsSeq(strings.ReplaceAll(message, ",", " "))), " ")
}

// waitNoticeDelay is how long a phase runs before its waiting is shown.
const waitNoticeDelay = 2 * time.Second

// measureInterval is the pause between two lines about the same work.
const measureInterval = 30 * time.Second

// due reports whether a progress event gets a line. Uploads get none.
func (p *plain) due(e phase.Event) bool {
	what, _, _ := strings.Cut(e.Message, ": ")
	unpaced := e.Transfer != nil && e.Transfer.Rate == 0 // the next event has an estimate
	if what == "" || unpaced || e.Time.Sub(p.shown[what]) < measureInterval {
		return false
	}
	p.shown[what] = e.Time
	return true
}

func (p *plain) begin(h RunHead) {
	p.shown = map[string]time.Time{}
	if p.waits = map[string]string{}; p.quiet {
		p.calm = newCalm(h)
	}
}

func (p *plain) event(e phase.Event) {
	p.print(p.line(p.calm.reword(e)))
}

func (p *plain) print(line string) {
	if line != "" {
		fmt.Fprintln(p.out, line)
	}
}

// line formats an event, and what it completes; "" if nothing is shown.
func (p *plain) line(e phase.Event) string {
	if e.Kind == phase.Finished {
		p.proof = ""
	}
	if p.lines {
		return p.format(e)
	}
	return p.formatAll(p.crowds.condense(e))
}

func (p *plain) formatAll(events []phase.Event) string {
	var lines []string
	for _, e := range events {
		if line := p.format(e); line != "" {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}

func (p *plain) format(e phase.Event) string {
	who := e.Phase
	if e.Host != "" {
		who = e.Host + " " + e.Phase
	}
	at := e.Time.Local().Format(time.TimeOnly)
	row := func(colour, word, text string) string {
		word = paint(p.color, colour, fmt.Sprintf("%-8s", word))
		return strings.TrimRight(fmt.Sprintf("%s  %s %-26s %s", at, word, who, text), " ")
	}
	switch e.Kind {
	case phase.Finished:
		return row(green, "ok", format.ShortDuration(e.Elapsed)+sent(e.Transfer)+"  "+e.Message)
	case phase.Skipped:
		if !p.quiet {
			return row(dim, "already", format.ShortDuration(e.Elapsed))
		}
	case phase.Failed:
		return row(red, "FAILED", format.ShortDuration(e.Elapsed)+sent(e.Transfer))
	case phase.Waiting:
		// Short waits are not worth a line.
		short := e.Elapsed.Duration() <= waitNoticeDelay || p.quiet && e.Elapsed.Duration() < noticeableWait
		if words := wordsOf(e.Message); !short && p.waits[who] != words {
			p.waits[who] = words
			return row(yellow, "...", "waiting for "+p.shorten(format.FirstLine(e.Message)))
		}
	case phase.Progress:
		if p.due(e) {
			return row(yellow, "...", e.Message)
		}
	case phase.Stopped:
		return row(yellow, "stopped", e.Message)
	case phase.Stopping:
		return fmt.Sprintf("%s  %-8s %s", at, "stop", e.Message)
	case phase.Undoing:
		return row(yellow, "undo", "after: "+e.Message)
	case phase.Output:
		if p.lines {
			return row("", "", "| "+e.Message)
		}
	case phase.Notice:
		if !p.quiet {
			return "\n" + format.IndentBlock(e.Message)
		}
		if proof := p.calm.proof(e); proof != "" {
			if proof == p.proof {
				return ""
			}
			p.proof = proof
			return row(dim, "quorum", proof)
		}
		return strings.TrimSuffix(format.IndentBlock(e.Message), "\n")
	}
	return ""
}

// shorten keeps a wait that has many reasons from filling the screen. If the wait fails, its error has them all.
func (p *plain) shorten(reasons string) string {
	const most = 250
	if p.lines {
		return reasons
	}
	return ansi.Truncate(reasons, most, "...")
}

// end sums up a successful run. The caller prints errors.
func (p *plain) end(s RunSummary) {
	p.print(p.formatAll(p.crowds.flush()))
	if s.Result != resultOK {
		return
	}
	if s.Changed == 0 {
		fmt.Fprintf(p.out, "\n%s (%s)\n", p.none, format.ShortDuration(s.Elapsed))
		return
	}
	if !p.quiet {
		fmt.Fprintf(p.out, "\n%-14s %-6s %s\n", "PHASE", "RUNS", "TIME")
		for _, of := range s.Phases {
			if of.Changed > 0 {
				fmt.Fprintf(p.out, "%-14s %-6d %s\n", of.Phase, of.Runs, format.ShortDuration(of.Elapsed))
			}
		}
	}
	fmt.Fprintf(p.out, "\ndone: %d steps changed something, %d already up to date (%s)\n", s.Changed, s.Unchanged, format.ShortDuration(s.Elapsed))
}
