package inventory

import (
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Issue is one thing in an inventory that is wrong, or that deserves a warning.
type Issue = strictyaml.Issue

// Errors is everything that is wrong with one inventory, in the order of the file.
type Errors struct {
	Issues []Issue
	// Read is the partly decoded, invalid inventory. Use it only to find more errors.
	// It is nil if Parse could decode nothing, and in errors from Join.
	Read *Cluster
}

// Error prints one issue a line.
func (e *Errors) Error() string {
	lines := make([]string, len(e.Issues))
	for i, issue := range e.Issues {
		lines[i] = issue.String()
	}
	return strings.Join(lines, "\n")
}

// Join sorts issues into an *Errors, or returns nil if there are none. Callers
// that validate a parsed Cluster further use it with Cluster.Issue.
func Join(issues ...Issue) error {
	if len(issues) == 0 {
		return nil
	}
	return &Errors{Issues: strictyaml.Sorted(issues)}
}

// Issue returns an error about the value at path ("spec.kubeadm.clusterConfiguration").
// It has the position of that value or, if the value is omitted, of its nearest
// parent. Pass the collected issues to Join.
func (c *Cluster) Issue(path, message, hint string) Issue {
	if c.source == nil {
		return Issue{Path: path, Message: message, Hint: hint}
	}
	return c.source.Issue(c.nodePath(path), message, hint)
}
