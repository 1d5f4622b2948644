package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// DefaultInventory is the file that a verb takes from the working directory if its command line names none.
const DefaultInventory = "inventory.yaml"

// InventoryPlace returns the index of the inventory among a verb's arguments, or -1 if the verb can do without one.
func InventoryPlace(c *cobra.Command) int {
	return slices.IndexFunc(strings.Fields(c.Use)[1:], func(word string) bool { return word == "INVENTORY" || word == "INVENTORY|DIRECTORY" })
}

// AllowDefaultInventory lets a verb that needs an inventory run without its path.
func AllowDefaultInventory(c *cobra.Command) {
	place, check, run := InventoryPlace(c), c.Args, c.RunE
	if place < 0 {
		return
	}
	complete := func(args []string) []string {
		if len(args) < place || slices.ContainsFunc(args, mayBeInventory) || !exists(DefaultInventory) {
			return args
		}
		if with := slices.Insert(slices.Clone(args), place, DefaultInventory); check(c, with) == nil {
			return with
		}
		return args
	}
	c.Args = func(c *cobra.Command, args []string) error { return check(c, complete(args)) }
	c.RunE = func(c *cobra.Command, args []string) error {
		all := complete(args)
		if len(all) > len(args) {
			fmt.Fprintf(c.ErrOrStderr(), "using %s from the working directory\n", DefaultInventory)
		}
		return run(c, all)
	}
}

// mayBeInventory also accepts what looks like a mistyped path or an empty shell variable.
// Such a command must fail, and never act on the cluster of the working directory.
func mayBeInventory(word string) bool {
	hasEnding := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(word)))
	dir := filepath.Dir(word)
	isPath := strings.HasPrefix(word, ".") || filepath.IsAbs(word) || dir != "." && exists(dir)
	return word == "" || word == "-" || hasEnding || isPath || exists(word)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
