package cmd

import (
	"os"
	"os/user"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/session"
)

// operation describes this run for the cluster lock and the journal.
func operation(c *cobra.Command, cluster *inventory.Cluster, args []string) session.Operation {
	return session.Operation{
		Command:  strings.Join(append([]string{c.CommandPath()}, args...), " "),
		Operator: operator(), Version: c.Root().Version, InventorySHA256: cluster.SHA256(),
		ExitCode: func(err error) int { return codeOf(c.Context(), err) },
	}
}

// connectToChange connects to the hosts for a verb that changes them.
func connectToChange(c *cobra.Command, cluster *inventory.Cluster, base string, args []string) (*session.Session, error) {
	site, err := session.ConnectToChange(c.Context(), cluster, base, aloud(c.ErrOrStderr(), session.SSH))
	if err != nil {
		return nil, err
	}
	site.Operation = operation(c, cluster, args)
	return site, nil
}

// operator returns "user@machine", with a placeholder for an unknown part.
func operator() string {
	name, machine := "somebody", "somewhere"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if h, err := os.Hostname(); err == nil {
		machine = h
	}
	return name + "@" + machine
}
