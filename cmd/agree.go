package cmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

// errDeclined means that the operator did not answer yes.
var errDeclined = errors.New("not confirmed; nothing was changed")

// agreement decides how the operator approves a workflow's plan.
type agreement struct {
	file     string // a saved plan, approved earlier
	yes      bool   // approve any plan
	terminal bool   // a prompt is possible
	verbose  bool
	// make builds the workflow's plan.
	make func(*cobra.Command, *session.Session) (session.Plan, error)
}

// carryOut gets the plan approved, runs it and reports the result. A declined plan
// produces no report.
func (a agreement) carryOut(c *cobra.Command, site *session.Session, flags runFlags, report *reporter, do func(*session.Plan, *phase.Runner) error) error {
	a.terminal, a.verbose = onTerminal(c), flags.verbose
	shown := c.OutOrStdout()
	if flags.output == "json" || !isTerminal(shown) { // the operator must see the plan when stdout is redirected
		shown = c.ErrOrStderr()
	}
	run := &phase.Runner{Events: report.event, Stop: stopIn(c.Context())}
	plan, err := a.plan(c, site, shown)
	switch {
	case errors.Is(err, errDeclined):
		return err
	case err == nil && plan != nil:
		report.goAhead()
	}
	if err == nil {
		err = do(plan, run)
	}
	return report.end(c, err, run.Tally)
}

// plan returns the approved plan, or nil if any plan is approved. It never prompts
// without a terminal, so that a pipeline cannot hang.
func (a agreement) plan(c *cobra.Command, site *session.Session, shown io.Writer) (*session.Plan, error) {
	if a.file != "" {
		return readPlan(a.file)
	}
	if a.yes || !a.terminal {
		return nil, nil
	}
	if err := awaitSteps(c, site); err != nil {
		return nil, err
	}
	plan, err := a.make(c, site)
	if err != nil {
		return nil, err
	}
	renderPlan(shown, plan, a.verbose)
	return ask(c, plan)
}

// awaitSteps waits for remote steps that a killed run left running, and reports them.
func awaitSteps(c *cobra.Command, site *session.Session) error {
	return session.AwaitSteps(c.Context(), site, func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) })
}

// ask prompts for approval of a plan that was just shown. An empty plan needs none:
// the run only verifies it.
func ask(c *cobra.Command, plan session.Plan) (*session.Plan, error) {
	if plan.NoChanges() {
		return &plan, nil
	}
	fmt.Fprintf(c.ErrOrStderr(), "\nApply this plan? Type yes to continue: ")
	answer, err := readLine(c.Context(), c.InOrStdin())
	if err != nil {
		return nil, err
	}
	if answer != "yes" {
		return nil, errDeclined
	}
	return &plan, nil
}

func readPlan(file string) (*session.Plan, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	plan, err := session.ReadPlan(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &plan, nil
}

// readLine reads one line, unless ctx ends first.
func readLine(ctx context.Context, in io.Reader) (string, error) {
	return heeding(ctx, func() (string, error) {
		line, err := bufio.NewReader(in).ReadString('\n')
		if err != nil {
			return "", errDeclined
		}
		return strings.TrimSpace(line), nil
	})
}

// readName reads a typed confirmation. flag is its non-interactive alternative.
func readName(c *cobra.Command, flag string) (string, error) {
	line, err := readLine(c.Context(), c.InOrStdin())
	if errors.Is(err, errDeclined) {
		fmt.Fprintln(c.ErrOrStderr())
		return "", &usageError{Err: errors.New("no name was typed; without a terminal use " + flag)}
	}
	return line, err
}

// heeding returns the result of read, or ctx's error if ctx ends first. A read
// cannot be canceled, so its goroutine may outlive the call.
func heeding[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := read()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// onTerminal reports whether a prompt is possible. Prompts use standard error, so
// standard output may be redirected.
func onTerminal(c *cobra.Command) bool {
	return isTerminal(c.InOrStdin()) && isTerminal(c.ErrOrStderr())
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
