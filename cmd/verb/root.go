// Package verb is the command line, with one file for each verb. Only cmd and its
// subpackages use cobra and the terminal.
package verb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/cmd/verb/auditcmd"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/verb/bundlecmd"
	"github.com/ha-install/ha-install/cmd/verb/drillcmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// Execute runs one command line and returns the exit code.
func Execute(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	return execute(ctx, newRoot(), args, in, out, errOut)
}

// execute runs a verb of root behind the filters for secrets and for hints.
func execute(ctx context.Context, root *cobra.Command, args []string, in io.Reader, rawOut, rawErrOut io.Writer) int {
	silenceLibraries()
	registerEnvironment(args)
	exemptVerbs(root)
	safeOut, safeErrOut := redact.NewWriter(rawOut), redact.NewWriter(rawErrOut)
	defer func() { _, _ = safeOut.Flush(), safeErrOut.Flush() }() // there is nowhere to report it
	out, errOut := cli.NewHintWriter(safeOut), cli.NewHintWriter(safeErrOut)
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	strictHelp(root)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitcode.OK
	}
	if exitcode.IsInterrupted(ctx, err) {
		fmt.Fprintf(errOut, "ha-install: interrupted: %s\n  commands already running on hosts will finish there\n  run the same command again to resume\n", format.Indent(err.Error()))
		return exitcode.Interrupted
	}
	switch {
	case errors.As(err, new(*phase.StoppedError)):
		fmt.Fprintf(errOut, "ha-install: %s\n  run:     %s\n", format.Indent(err.Error()), resumeCommand(args))
	case errors.As(err, new(*exitcode.ReportedError)):
	case errors.As(err, new(*inventory.Errors)): // file:line:column first, as compilers do
		fmt.Fprintln(errOut, err)
	default:
		fmt.Fprintf(errOut, "ha-install: %s\n", format.Indent(err.Error()))
		if next := exitcode.AdviceFor(err); next != "" {
			fmt.Fprintf(errOut, "  next: %s\n", next)
		}
	}
	return exitcode.Of(err)
}

// registerEnvironment finds the secrets that a verb may meet in a log without having used them.
func registerEnvironment(args []string) {
	redact.AddURLs(slices.Concat(args, os.Environ())...) // of proxies and mirrors
	redact.Add(os.Getenv(sshconn.EnvSudoPassword), os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN"))
}

// exemptVerbs keeps the commands that we print whole, even if a chart has a value such as "maintenance".
func exemptVerbs(c *cobra.Command) {
	redact.Exempt(c.Name())
	c.Flags().VisitAll(func(f *pflag.Flag) { redact.Exempt(f.Name) })
	for _, verb := range c.Commands() {
		exemptVerbs(verb)
	}
}

// resumeCommand returns the command line that resumes a stopped run. It drops --plan FILE,
// because a partly applied plan is out of date.
func resumeCommand(args []string) string {
	kept := []string{"ha-install"}
	for i := 0; i < len(args); i++ {
		switch {
		case args[i] == "--plan":
			i++
		case !strings.HasPrefix(args[i], "--plan="):
			kept = append(kept, args[i])
		}
	}
	return shell.Quote(kept)
}

// Commands returns the tree of verbs, from which a release makes man pages and completions.
func Commands() *cobra.Command {
	root := newRoot()
	strictHelp(root)
	root.Long += "\n\n" + exitcode.Help + "\n\n" + progress.EventKinds // a help topic gets no man page
	return root
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "ha-install",
		Short: "Install a highly available Kubernetes control plane on your own machines",
		Long: `ha-install installs and operates highly available Kubernetes on bare Linux hosts,
over SSH. It sets up stacked etcd and a redundant load balancer, and checks quorum
before and after every change.`,
		Version:       Version,
		SilenceUsage:  true,
		SilenceErrors: true,

		SuggestionsMinimumDistance: 2,
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return &exitcode.UsageError{Err: fmt.Errorf("%s: %w; see %q", c.CommandPath(), err, c.CommandPath()+" --help")}
	})
	root.PersistentFlags().Bool("debug", false, "log every remote command to standard error, with duration and byte counts but no data")
	askSudoPassword := cli.SudoPasswordFlag(root)
	// Check flag groups before cobra does, so that a conflict is a usage error.
	root.PersistentPreRunE = func(c *cobra.Command, _ []string) error {
		if err := c.ValidateFlagGroups(); err != nil {
			return &exitcode.UsageError{Err: fmt.Errorf("%s: %w; see %q", c.CommandPath(), err, c.CommandPath()+" --help")}
		}
		if debug, _ := c.Flags().GetBool("debug"); debug { // a verb may have its own flag of that name
			progress.DebugTo(c, c.ErrOrStderr())
		}
		if backup.KeychainOf(c.Context()) == nil {
			c.SetContext(backup.WithKeychain(c.Context(), backup.UserKeychain()))
		}
		return askSudoPassword(c)
	}
	addTask(root, "Prepare", newInit(), newValidate(), newExplain(), newSchema(), bundlecmd.New(), bundlecmd.NewSoftware())
	addTask(root, "Install", newPreflight(), newPlan(), newApply(), newAdopt(), newKubeconfig())
	addTask(root, "Observe", newStatus(), newHistory(), newApplied(), newVersions(), auditcmd.New(Version), newDebug())
	addTask(root, "Maintain", newUpgrade(), newReboot(), newMaintenance(), newShutdown(), newStart(), newCerts(), newEtcd(), newMigrate(), newRemove(), newReset())
	addTask(root, "Protect", backupcmd.New(), drillcmd.New(Version))
	addTask(root, "Repair", newReplace(), newRecover(), newRestore())
	root.AddCommand(newVersion(), newAlerts())
	cli.Group(root)
	readNumbersAlike(root)
	shareHabits(root)
	root.SetHelpFunc(cli.ShowHelp)
	return root
}

// shareHabits gives c and all verbs below it what their command lines have in common.
func shareHabits(c *cobra.Command) {
	cli.AllowDefaultInventory(c)
	cli.SpellPlanAsDryRun(c)
	for _, sub := range c.Commands() {
		shareHabits(sub)
	}
}

// addTask adds verbs under a heading of --help. The manual's index has the same headings.
func addTask(root *cobra.Command, task string, verbs ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: task, Title: task + ":"})
	for _, c := range verbs {
		c.GroupID = task
	}
	root.AddCommand(verbs...)
}

// strictHelp adds the help topics, and makes cobra's help and completion verbs reject unknown
// arguments. Call it after root.SetOut: they capture the writer.
func strictHelp(root *cobra.Command) {
	root.AddCommand(&cobra.Command{
		Use: "exit-codes", Short: "What each exit code means", Long: exitcode.Help, Args: cli.UsageArgs(cobra.NoArgs),
	}, &cobra.Command{
		Use: "events", Short: "What a run prints with -o json", Long: progress.EventKinds, Args: cli.UsageArgs(cobra.NoArgs),
	})
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "completion":
			cli.Group(c)
			for _, shell := range c.Commands() {
				shell.Args = cli.UsageArgs(shell.Args)
			}
		case "help":
			show := c.Run
			c.Run, c.RunE = nil, func(c *cobra.Command, args []string) error {
				about, rest, err := root.Find(args)
				if err == nil && len(rest) > 0 {
					err = about.ValidateArgs(rest)
				}
				if err == nil {
					show(c, args)
				}
				return err
			}
		}
	}
}
