package progress

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
)

// RunFlags are the output flags shared by all long-running verbs.
type RunFlags struct {
	Output   string
	progress string
	report   string // path of the HTML timeline; "" for none
	Verbose  bool
	debug    bool
}

// Add adds the flags to c.
func (f *RunFlags) Add(c *cobra.Command) {
	cli.OutputFlag(c, &f.Output, "text", "json")
	cli.ChoiceFlag(c, &f.progress, "progress", "", "progress display (auto is live on a terminal)", progressAuto, progressLive, progressPlain)
	c.Flags().StringVar(&f.report, "report", "", "write an HTML timeline of the run to this file")
	c.Flags().BoolVarP(&f.Verbose, "verbose", "v", false, "show every step, quorum table and raw error of a wait, and the output of kubeadm")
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
	text   *plain // nil with -o json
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
	text := &plain{out: out, lines: f.Verbose, quiet: !f.Verbose, none: none}
	switch {
	case tty != nil:
		text.color = colourful()
		r.view, r.text = newLive(tty, text), text
	case f.Output == "json":
		r.view = newJSONLines(out)
	default:
		r.view, r.text = text, text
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
	e.Message = redact.Text(e.Message) // the live view writes past the output's filter, and cuts long lines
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
	if table := refusedTable(err); table != "" && r.text != nil {
		r.text.print("\n" + format.IndentBlock(table))
	}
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
		err = cli.WriteReport(r.file, page.Bytes())
	}
	if err != nil {
		return fmt.Errorf("the run ended, but --report was not written: %w", err)
	}
	return nil
}

// terminal returns the terminal for the live view, or nil if the view is not to be used.
func (f *RunFlags) terminal(out io.Writer) (*os.File, error) {
	file, _ := redact.Unwrap(out).(*os.File)
	able := file != nil && term.IsTerminal(int(file.Fd())) && os.Getenv("TERM") != "" && os.Getenv("TERM") != "dumb"
	switch {
	case f.progress == progressLive && f.Output == "json":
		return nil, &exitcode.UsageError{Err: errors.New("--progress live and -o json cannot be used together")}
	case f.progress == progressLive && f.debug:
		return nil, &exitcode.UsageError{Err: errors.New("--progress live and --debug cannot be used together")}
	case f.progress == progressLive && !able:
		return nil, &exitcode.UsageError{Err: errors.New("--progress live: standard output is not a terminal with cursor control; use --progress plain")}
	case f.progress == progressPlain || f.debug || f.Output == "json" || !able:
		return nil, nil
	}
	return file, nil
}
