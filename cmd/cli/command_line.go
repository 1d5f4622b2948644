package cli

import (
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/base/shell"
)

// displayFlags change only what a run shows.
var displayFlags = []string{"output", "verbose", "debug", "progress", "report"}

// commandLine returns the verb with its arguments and flags, for the masters' records. It has no secrets.
func commandLine(c *cobra.Command, args []string) string {
	words := slices.Concat(strings.Fields(c.CommandPath()), args)
	c.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains(displayFlags, f.Name) {
			words = append(words, flagWords(f)...)
		}
	})
	return redact.Text(shell.Quote(words))
}

func flagWords(f *pflag.Flag) (words []string) {
	name, values := "--"+f.Name, []string{f.Value.String()}
	if list, isList := f.Value.(pflag.SliceValue); isList {
		values = slices.Clone(list.GetSlice())
	}
	for i, value := range values {
		values[i] = withoutCredentials(value)
	}
	if strings.HasSuffix(f.Value.Type(), "Slice") {
		values = []string{strings.Join(values, ",")}
	}
	for _, value := range values {
		switch f.NoOptDefVal {
		case "":
			words = append(words, name, value)
		case value:
			words = append(words, name)
		default:
			words = append(words, name+"="+value)
		}
	}
	return words
}

// withoutCredentials drops the login and the query of a URL, since either may be a token.
func withoutCredentials(value string) string {
	scheme, _, isURL := strings.Cut(value, "://")
	if !isURL {
		return value
	}
	u, err := url.Parse(value)
	if err != nil {
		return scheme + "://..."
	}
	return scheme + "://" + u.Host + u.EscapedPath()
}
