package verb

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/charmbracelet/x/ansi"
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory/strictyaml"
)

const explainHelp = `explain describes a field of the inventory: its type, its default, whether it can
change on a running cluster, and the fields inside it. FIELD is a path such as
spec.backup.schedule. Without one, explain starts at the top of the inventory.
It reads no file and contacts no host.

-o json prints one object with schema 1. It has path, type, required, description,
values, default and change. Its list "fields" has the same for each field inside.`

// explanation is what `explain -o json` prints.
type explanation struct {
	Schema int `json:"schema"`
	fieldFacts
	Fields []fieldFacts `json:"fields,omitempty"`
}

func newExplain() *cobra.Command {
	var output string
	var recursive bool
	c := &cobra.Command{
		Use:   "explain [FIELD]",
		Short: "Describe a field of the inventory",
		Long:  explainHelp,
		Example: `  ha-install explain spec.backup
  ha-install explain spec.hosts.taints
  ha-install explain --recursive`,
		Args:              cli.UsageArgs(cobra.MaximumNArgs(1)),
		ValidArgsFunction: completeField,
	}
	cli.OutputFlag(c, &output, "text", "json")
	c.Flags().BoolVar(&recursive, "recursive", false, "list the fields at every depth; as text, only their names and types")
	c.RunE = func(c *cobra.Command, args []string) error {
		root, err := inventoryFields()
		if err != nil {
			return err
		}
		f, err := lookUpField(root, strings.Join(args, ""))
		if err != nil {
			return &exitcode.UsageError{Err: err}
		}
		inside := f.fields
		if recursive {
			inside = f.below()
		}
		if output == "text" {
			_, err = io.WriteString(c.OutOrStdout(), describeField(f)+listFields(f, inside, recursive))
			return err
		}
		e := explanation{Schema: 1, fieldFacts: f.fieldFacts}
		for _, inner := range inside {
			e.Fields = append(e.Fields, inner.fieldFacts)
		}
		return format.WriteJSON(c.OutOrStdout(), e)
	}
	return c
}

// listIndex matches the [2] of spec.hosts[2].name, so that a path can be pasted from an error.
var listIndex = regexp.MustCompile(`\[\d*\]`)

func lookUpField(root *inventoryField, path string) (*inventoryField, error) {
	f, unknown := root.find(strings.FieldsFunc(listIndex.ReplaceAllString(path, ""), func(r rune) bool { return r == '.' }))
	if len(unknown) == 0 {
		return f, nil
	}
	next := strings.TrimSpace("ha-install explain " + f.Path)
	switch {
	case f.Type == "map":
		return nil, fmt.Errorf("%s is a map, and explain does not describe its keys\nrun: %s", f.Path, next)
	case len(f.fields) == 0:
		return nil, fmt.Errorf("%s has no fields: its type is %s\nrun: %s", f.Path, f.Type, next)
	}
	var names []string
	for _, inner := range f.fields {
		names = append(names, inner.name())
	}
	hint := "it has " + strings.Join(names, ", ")
	if meant := meantField(root, f, unknown, names); meant != nil {
		hint, next = "did you mean "+meant.Path+"?", "ha-install explain "+meant.Path
	}
	return nil, fmt.Errorf("%s has no field %s; %s\nrun: %s", cmp.Or(f.Path, "the inventory"), strictyaml.Quote(unknown[0]), hint, next)
}

// meantField guesses what the unknown names below f stand for: one of its own names misspelt, or
// else the shallowest field that has that name. It returns nil if there is neither.
func meantField(root, f *inventoryField, unknown, names []string) (meant *inventoryField) {
	if near := strictyaml.Nearest(unknown[0], names); near != "" {
		meant, _ = f.find(append([]string{near}, unknown[1:]...))
		return meant
	}
	for level := root.fields; len(level) > 0; {
		var deeper []*inventoryField
		for _, other := range level {
			if strings.EqualFold(other.name(), unknown[0]) {
				meant, _ = other.find(unknown[1:])
				return meant
			}
			deeper = append(deeper, other.fields...)
		}
		level = deeper
	}
	return nil
}

// completeField completes a path one name at a time.
func completeField(_ *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	root, err := inventoryFields()
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var paths []string
	for _, f := range root.below() {
		if rest, found := strings.CutPrefix(f.Path, typed); found && !strings.Contains(rest, ".") {
			paths = append(paths, f.Path)
		}
	}
	return paths, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

func describeField(f *inventoryField) string {
	text := "FIELD: " + typedName(cmp.Or(f.Path, "the inventory"), f) + "\n"
	var values []string
	for _, v := range f.Values {
		values = append(values, strings.TrimSuffix(v.Value+": "+v.Meaning, ": "))
	}
	for _, part := range [][2]string{
		{"DESCRIPTION", f.Description}, {"VALUES", strings.Join(values, "\n")}, {"DEFAULT", f.Default}, {"CAN IT CHANGE ON A RUNNING CLUSTER?", f.Change},
	} {
		if part[1] != "" {
			text += "\n" + part[0] + "\n" + paragraph(part[1])
		}
	}
	return text
}

// listFields lists fields inside f, with their descriptions or else as a tree.
func listFields(f *inventoryField, inside []*inventoryField, tree bool) string {
	if len(inside) == 0 {
		return ""
	}
	var text strings.Builder
	text.WriteString("\nFIELDS\n")
	for i, inner := range inside {
		depth := strings.Count(strings.TrimPrefix(inner.Path, f.Path+"."), ".")
		if i > 0 && !tree {
			text.WriteString("\n")
		}
		text.WriteString(strings.Repeat("  ", depth+1) + typedName(inner.name(), inner) + "\n")
		if tree {
			continue
		}
		text.WriteString(paragraph(inner.Description))
		if inner.Default != "" && inner.Default != defaultOfSection {
			text.WriteString(paragraph("Default: " + inner.Default + "."))
		}
		if inner.Change != f.Change {
			text.WriteString(paragraph("Can it change? " + inner.Change))
		}
	}
	return text.String()
}

// typedName reads "name <string> -required-", as in kubectl explain.
func typedName(name string, f *inventoryField) string {
	if name += " <" + f.Type + ">"; f.Required && f.Path != "" {
		name += " -required-"
	}
	return name
}

// paragraph wraps and indents text for 80 columns. It keeps a word with hyphens on one line,
// because that may be a flag or a file.
func paragraph(text string) string {
	const indent, unbreakableHyphen = "    ", "\u2011"
	wrapped := ansi.Wordwrap(strings.ReplaceAll(text, "-", unbreakableHyphen), 80-len(indent), "")
	return indent + strings.NewReplacer("\n", "\n"+indent, unbreakableHyphen, "-").Replace(wrapped) + "\n"
}
