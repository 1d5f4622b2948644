package progress

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/units"
)

// RunFlags are the output flags shared by all long-running verbs.
type RunFlags struct {
	Output   string
	progress string
	report   string // path of the HTML timeline; "" for none
	Verbose  bool
	debug    bool
}

func (f *RunFlags) Add(c *cobra.Command) {
	cli.OutputFlag(c, &f.Output, "text", "json")
	cli.ChoiceFlag(c, &f.progress, "progress", "", "progress display (auto is live on a terminal)", progressAuto, progressLive, progressPlain)
	c.Flags().StringVar(&f.report, "report", "", "write an HTML timeline of the run to this file")
	c.Flags().BoolVarP(&f.Verbose, "verbose", "v", false, "show the output of long commands too (kubeadm)")
	c.Flags().BoolVar(&f.debug, "debug", false, "log every remote command to standard error, with duration and byte counts but no data")
}

// viewer shows a run in one form. Its methods are called one at a time.
type viewer interface {
	begin(RunHead)
	event(phase.Event)
	end(RunSummary)
}

// Reporter shows a run's progress and summary.
type Reporter struct {
	view   viewer
	now    func() time.Time
	began  time.Time
	phases []phaseSummary
	file   string      // of the timeline; "" for none
	record recordedRun // for the timeline
}

// Begin starts reporting a run of the verb c. none is the message for a run that
// changes nothing.
func (f *RunFlags) Begin(c *cobra.Command, cluster *inventory.Cluster, none string) (*Reporter, error) {
	out := c.OutOrStdout()
	tty, err := f.terminal(out)
	if err != nil {
		return nil, err
	}
	if f.debug {
		DebugTo(c, c.ErrOrStderr())
	}
	if err := cli.Writable(f.report); err != nil {
		return nil, &exitcode.UsageError{Err: fmt.Errorf("--report: %w; nothing was changed", err)}
	}
	r := &Reporter{now: time.Now, began: time.Now(), file: f.report}
	text := &plain{out: out, lines: f.Verbose, none: none}
	switch {
	case tty != nil:
		text.color = colourful()
		r.view = newLive(tty, text)
	case f.Output == "json":
		r.view = newJSONLines(out)
	default:
		r.view = text
	}
	r.record.Head = headOf(c.Name(), c.Root().Version, cluster, r.began)
	r.view.begin(r.record.Head)
	return r, nil
}

// RestartClock restarts the clock, so that time spent at the prompt does not count.
func (r *Reporter) RestartClock() {
	r.began = r.now()
	r.record.Head.Time = r.began.UTC()
}

// Event is called by the runner, one call at a time.
func (r *Reporter) Event(e phase.Event) {
	if e.Phase != "" {
		r.phases = summarize(r.phases, e)
	}
	r.view.event(e)
	if r.file != "" && e.Kind != phase.Progress {
		r.record.Events = append(r.record.Events, e)
	}
}

// End prints the summary and writes the timeline. It returns err, joined with any
// error from writing.
func (r *Reporter) End(c *cobra.Command, err error, tally func() phase.Tally) error {
	now, t := r.now(), tally()
	s := RunSummary{
		Time: now.UTC(), Kind: "summary", Result: resultOK,
		Changed: t.Changed, Unchanged: t.Skipped, Elapsed: units.Seconds(now.Sub(r.began)), Phases: r.phases,
	}
	if err != nil {
		s.Result, s.ExitCode, s.Error = resultFailed, exitcode.OfRun(c.Context(), err), err.Error()
		if s.ExitCode == exitcode.Interrupted {
			s.Result = resultInterrupted
		}
	}
	r.view.end(s)
	r.record.Summary = s
	if saving := r.save(); saving != nil {
		return errors.Join(err, saving)
	}
	return err
}

// EndEarly ends a run that failed before its first phase.
func (r *Reporter) EndEarly(c *cobra.Command, err error) error {
	return r.End(c, err, func() phase.Tally { return phase.Tally{} })
}

func (r *Reporter) save() error {
	if r.file == "" {
		return nil
	}
	var page bytes.Buffer
	err := timeline(&page, r.record)
	if err == nil {
		err = cli.WriteFile(r.file, page.Bytes())
	}
	if err != nil {
		return fmt.Errorf("the run ended, but --report was not written: %w", err)
	}
	return nil
}

func (p *plain) begin(RunHead) { p.waits = map[string]string{} }

func (p *plain) event(e phase.Event) {
	p.print(p.line(e))
}

func (p *plain) print(line string) {
	if line != "" {
		fmt.Fprintln(p.out, line)
	}
}

// line formats an event; "" if the event is not shown.
func (p *plain) line(e phase.Event) string {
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
		return row(green, "ok", format.ShortDuration(e.Elapsed)+sent(e.Transfer))
	case phase.Skipped:
		return row(dim, "already", format.ShortDuration(e.Elapsed))
	case phase.Failed:
		return row(red, "FAILED", format.ShortDuration(e.Elapsed)+sent(e.Transfer))
	case phase.Waiting:
		// Short waits are not worth a line.
		if e.Elapsed.Duration() > waitNoticeDelay && p.waits[who] != e.Message {
			p.waits[who] = e.Message
			return row(yellow, "...", "waiting for "+format.FirstLine(e.Message))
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
		return "\n" + format.IndentBlock(e.Message)
	}
	return ""
}

// end prints the phase times of a successful run. The caller prints errors.
func (p *plain) end(s RunSummary) {
	if s.Result != resultOK {
		return
	}
	if s.Changed == 0 {
		fmt.Fprintf(p.out, "\n%s (%s)\n", p.none, format.ShortDuration(s.Elapsed))
		return
	}
	fmt.Fprintf(p.out, "\n%-14s %-6s %s\n", "PHASE", "RUNS", "TIME")
	for _, of := range s.Phases {
		if of.Changed > 0 {
			fmt.Fprintf(p.out, "%-14s %-6d %s\n", of.Phase, of.Runs, format.ShortDuration(of.Elapsed))
		}
	}
	fmt.Fprintf(p.out, "\ndone: %d steps changed something, %d already up to date (%s)\n", s.Changed, s.Unchanged, format.ShortDuration(s.Elapsed))
}
