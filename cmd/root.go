// Package cmd is the command line, with one file for each verb. Only cmd and its
// subpackages use cobra and the terminal.
package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/klog/v2"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/inputs"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

// Version is set by the build.
var Version = "development"

// Execute runs one command line and returns the exit code.
func Execute(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	klog.SetOutput(io.Discard) // keep client-go's log out of the output
	klog.LogToStderr(false)
	root := newRoot()
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	strictHelp(root)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitOK
	}
	var said *saidError
	if interrupted(ctx, err) {
		fmt.Fprintf(errOut, "ha-install: interrupted: %s\n  commands already running on hosts will finish there\n  run the same command again to resume\n", indent(err.Error()))
		return exitInterrupted
	}
	var bad *inventory.Errors
	var stopped *phase.StoppedError
	switch {
	case errors.As(err, &stopped):
		fmt.Fprintf(errOut, "ha-install: %s\n  run:     %s\n", indent(err.Error()), again(args))
	case errors.As(err, &said):
	case errors.As(err, &bad): // file:line:column first, as compilers do
		fmt.Fprintln(errOut, err)
	default:
		fmt.Fprintf(errOut, "ha-install: %s\n", indent(err.Error()))
		if next := whatNext(err); next != "" {
			fmt.Fprintf(errOut, "  next: %s\n", next)
		}
	}
	return exitCode(err)
}

// again returns the command line that resumes a stopped run. It drops --plan FILE,
// because a partly applied plan is out of date.
func again(args []string) string {
	kept := []string{"ha-install"}
	for i := 0; i < len(args); i++ {
		switch {
		case args[i] == "--plan":
			i++
		case !strings.HasPrefix(args[i], "--plan="):
			kept = append(kept, args[i])
		}
	}
	return host.Quote(kept)
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "ha-install",
		Short: "Install a highly available Kubernetes control plane on your own machines",
		Long: `ha-install installs and operates highly available Kubernetes on bare Linux hosts,
over SSH. It sets up stacked etcd and a redundant load balancer, and checks quorum
before and after every change.

` + exitCodeHelp,
		Version:       Version,
		SilenceUsage:  true,
		SilenceErrors: true,

		SuggestionsMinimumDistance: 2,
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return &usageError{Err: fmt.Errorf("%s: %w; see %q", c.CommandPath(), err, c.CommandPath()+" --help")}
	})
	// Check flag groups before cobra does, so that a conflict is a usage error.
	root.PersistentPreRunE = func(c *cobra.Command, _ []string) error {
		if err := c.ValidateFlagGroups(); err != nil {
			return &usageError{Err: fmt.Errorf("%s: %w; see %q", c.CommandPath(), err, c.CommandPath()+" --help")}
		}
		return nil
	}
	root.AddCommand(newInit(), newValidate(), newSchema(), newPreflight(), newPlan(), newApply(), newUpgrade(), newRemove(), newReplace(), newStatus(), newVersions(), newVersion(), newCerts(), newEtcd(), newHistory(), newKubeconfig(), newDrill(), newBackup(), newRestore(), newRecover(), newReset(), newBundle())
	group(root)
	return root
}

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version of ha-install itself",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return &usageError{Err: errors.New("version takes no argument; `ha-install versions INVENTORY` shows what is on the hosts")}
			}
			return nil
		},
		Run: func(c *cobra.Command, _ []string) { fmt.Fprintf(c.OutOrStdout(), "ha-install version %s\n", Version) },
	}
}

// strictHelp makes cobra's help and completion verbs reject unknown arguments. Call
// it after root.SetOut: they capture the writer.
func strictHelp(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	root.InitDefaultHelpCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "completion":
			group(c)
			for _, shell := range c.Commands() {
				shell.Args = usage(shell.Args)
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

// group makes c a parent of other verbs. Alone it prints its help; an unknown verb
// is a usage error.
func group(c *cobra.Command) {
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		hint := fmt.Sprintf("see %q", c.CommandPath()+" --help")
		if near := c.SuggestionsFor(args[0]); len(near) > 0 {
			hint = "did you mean " + strings.Join(near, " or ") + "?"
		}
		return &usageError{Err: fmt.Errorf("unknown command %q for %q; %s", args[0], c.CommandPath(), hint)}
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
}

// usage turns the errors of check into usage errors.
func usage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if err := check(c, args); err != nil {
			return &usageError{Err: fmt.Errorf("%s: %w; see %q", c.CommandPath(), err, c.CommandPath()+" --help")}
		}
		return nil
	}
}

// indent indents every line after the first.
func indent(s string) string { return strings.ReplaceAll(strings.TrimRight(s, "\n"), "\n", "\n  ") }

// inventoryArg makes c accept exactly one inventory file.
func inventoryArg(c *cobra.Command) *cobra.Command {
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) != 1 {
			return &usageError{Err: fmt.Errorf("%s takes one inventory file, got %d arguments; see %q", c.CommandPath(), len(args), c.CommandPath()+" --help")}
		}
		return nil
	}
	c.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return []string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
	}
	return c
}

// load reads an inventory and validates it and its generated configuration, without
// contacting a host. It also returns the inventory's directory. Warnings go to
// standard error.
func load(c *cobra.Command, file string) (*inventory.Cluster, string, error) {
	site, err := loadSite(c, file, nil, false)
	if err != nil {
		return nil, "", err
	}
	return site.Cluster, site.BaseDir, nil
}

// loadToApply is like load, but also checks the files that the inventory refers to.
func loadToApply(c *cobra.Command, file string) (*inventory.Cluster, string, error) {
	return loadChanged(c, file, nil)
}

// loadChanged is like loadToApply, but first applies change to the parsed inventory.
func loadChanged(c *cobra.Command, file string, change func(*inventory.Cluster) error) (*inventory.Cluster, string, error) {
	site, err := loadSite(c, file, change, true)
	if err != nil {
		return nil, "", err
	}
	for _, w := range inputs.Warnings(site) {
		fmt.Fprintln(c.ErrOrStderr(), w)
	}
	absent, wrong := inputs.CheckFiles(site)
	if err := inventory.Join(append(absent, wrong...)...); err != nil {
		return nil, "", &invalidError{Err: err}
	}
	return site.Cluster, site.BaseDir, nil
}

// loadSite reads and validates an inventory. If files is set, the error for an
// invalid inventory also covers the files that it refers to.
func loadSite(c *cobra.Command, file string, change func(*inventory.Cluster) error, files bool) (*session.Session, error) {
	data, err := readInventory(c, file)
	if err != nil {
		return nil, err
	}
	cluster, warnings, err := parse(file, data)
	for _, w := range warnings {
		fmt.Fprintln(c.ErrOrStderr(), w)
	}
	if err != nil {
		var absent, wrong []inventory.Issue
		if files {
			absent, wrong = filesOf(err, file)
		}
		return nil, new(validation).add(err, inventory.Join(append(absent, wrong...)...))
	}
	base, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, err
	}
	if change != nil {
		if err := change(cluster); err != nil {
			return nil, err
		}
	}
	site := &session.Session{Cluster: cluster, BaseDir: base}
	if files {
		for _, w := range inputs.ManifestWarnings(site) {
			fmt.Fprintln(c.ErrOrStderr(), w)
		}
	}
	if err := inputs.ValidateRendered(site); err != nil {
		return nil, &invalidError{Err: err}
	}
	return site, nil
}

// outputFlag adds -o with the given formats, the first being the default.
func outputFlag(c *cobra.Command, into *string, formats ...string) {
	choiceFlag(c, into, "output", "o", "output format", formats...)
}

// choiceFlag adds a flag with the given values, the first being the default.
func choiceFlag(c *cobra.Command, into *string, name, short, usage string, values ...string) {
	c.Flags().StringVarP(into, name, short, values[0], usage+": "+strings.Join(values, " or "))
	_ = c.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // cannot fail: the flag exists
	spelt := "--" + name
	if short != "" {
		spelt = "-" + short
	}
	previous := c.PreRunE
	c.PreRunE = func(c *cobra.Command, args []string) error {
		*into = strings.ToLower(*into)
		if !slices.Contains(values, *into) {
			return &usageError{Err: fmt.Errorf("%s %s: want %s", spelt, *into, strings.Join(values, " or "))}
		}
		if previous != nil {
			return previous(c, args)
		}
		return nil
	}
}
