package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// otherToolsVerbs has ours for the verbs that people know from kubectl, etcdctl, Helm, Terraform and other installers.
var otherToolsVerbs = map[string]string{
	"diff":           "plan",
	"install":        "apply",
	"join":           "apply",
	"destroy":        "reset",
	"uninstall":      "reset",
	"health":         "status",
	"drain":          "maintenance begin",
	"rollback":       "upgrade back",
	"snapshot":       "backup create",
	"backup restore": "restore",
	"etcd backup":    "backup create",
	"etcd snapshot":  "backup create",
	"etcd restore":   "restore",
}

// VerbName returns the words of a verb after the program's name, such as "etcd members".
func VerbName(c *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(c.CommandPath(), c.Root().Name()))
}

// Group makes c a parent of other verbs. Alone it prints its help; an unknown verb
// is a usage error.
func Group(c *cobra.Command) {
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		hint := fmt.Sprintf("see %q", c.CommandPath()+" --help")
		if ours, known := otherToolsVerbs[strings.TrimSpace(VerbName(c)+" "+args[0])]; known {
			hint = fmt.Sprintf("did you mean %q?", c.Root().Name()+" "+ours)
		} else if near := c.SuggestionsFor(args[0]); len(near) > 0 {
			hint = "did you mean " + strings.Join(near, " or ") + "?"
		}
		return &exitcode.UsageError{Err: fmt.Errorf("unknown command %q for %q; %s", args[0], c.CommandPath(), hint)}
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
}

// UsageArgs turns the errors of check into usage errors.
func UsageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if err := check(c, args); err != nil {
			return &exitcode.UsageError{Err: fmt.Errorf("%s: %w; see %q", c.CommandPath(), err, c.CommandPath()+" --help")}
		}
		return nil
	}
}

// InventoryArg makes c accept exactly one inventory file.
func InventoryArg(c *cobra.Command) *cobra.Command {
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return &exitcode.UsageError{Err: fmt.Errorf("%s takes one inventory file, got 0 arguments, and the working directory has no %s",
				c.CommandPath(), DefaultInventory)}
		}
		if len(args) != 1 {
			return &exitcode.UsageError{Err: fmt.Errorf("%s takes one inventory file, got %d arguments; see %q", c.CommandPath(), len(args), c.CommandPath()+" --help")}
		}
		return nil
	}
	c.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return []string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
	}
	return c
}

// HostArg makes c accept an inventory and a host name, and completes the hosts with
// the given roles. A verb that takes several hosts overrides c.Args.
func HostArg(c *cobra.Command, roles ...inventory.Role) *cobra.Command {
	c.Args = UsageArgs(cobra.ExactArgs(2))
	c.ValidArgsFunction = func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return []string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
		}
		if c.Args(c, append(slices.Clone(args), "another")) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return slices.DeleteFunc(HostNames(args[0], roles), func(name string) bool { return slices.Contains(args, name) }), cobra.ShellCompDirectiveNoFileComp
	}
	return c
}

// HostNames lists the hosts with the given roles, for completion; nil if the
// inventory cannot be read.
func HostNames(file string, roles []inventory.Role) []string {
	cluster, err := readToComplete(file)
	if err != nil {
		return nil
	}
	var names []string
	for _, h := range cluster.Spec.Hosts {
		for _, role := range roles {
			if h.Role == role {
				names = append(names, h.Name)
			}
		}
	}
	return names
}

func readToComplete(file string) (*inventory.Cluster, error) {
	data, err := usertext.InventoryLimit.ReadFile(file)
	if err != nil {
		return nil, err
	}
	cluster, _, err := parseInventory(file, data)
	return cluster, err
}

// GroupFlag adds --group, which completes to the inventory's groups.
func GroupFlag(c *cobra.Command, group *string, usage string) {
	c.Flags().StringVar(group, "group", "", usage)
	completeFromInventory(c, "group", (*inventory.Cluster).GroupNames)
}

// ZoneFlag adds --zone, which completes to the inventory's zones.
func ZoneFlag(c *cobra.Command, zones *[]string, usage string) {
	c.Flags().StringSliceVar(zones, "zone", nil, usage)
	completeFromInventory(c, "zone", (*inventory.Cluster).ZoneNames)
}

func completeFromInventory(c *cobra.Command, flag string, choices func(*inventory.Cluster) []string) {
	_ = c.RegisterFlagCompletionFunc(flag, func(_ *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
		if len(args) > 0 {
			if cluster, err := readToComplete(args[0]); err == nil {
				names = choices(cluster)
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}) // cannot fail: the flag exists
}

// LostFlag adds --lost, which completes to the hosts with the given roles.
func LostFlag(c *cobra.Command, lost *[]string, usage string, roles ...inventory.Role) {
	c.Flags().StringSliceVar(lost, "lost", nil, usage)
	_ = c.RegisterFlagCompletionFunc("lost", func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return HostNames(args[0], roles), cobra.ShellCompDirectiveNoFileComp
	}) // cannot fail: the flag exists
}

// OutputFlag adds -o with the given formats, the first being the default.
func OutputFlag(c *cobra.Command, into *string, formats ...string) {
	ChoiceFlag(c, into, "output", "o", "output format", formats...)
}

// ChoiceFlag adds a flag with the given values, the first being the default.
func ChoiceFlag(c *cobra.Command, into *string, name, short, usage string, values ...string) {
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
			return &exitcode.UsageError{Err: fmt.Errorf("%s %s: want %s", spelt, *into, strings.Join(values, " or "))}
		}
		if previous != nil {
			return previous(c, args)
		}
		return nil
	}
}
