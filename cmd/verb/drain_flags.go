package verb

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/step/cordon"
)

// addWorkloadFlags adds the flags that all verbs share that drain a node.
func addWorkloadFlags(c *cobra.Command, p *cordon.Patience) {
	addWorkloadWaitFlags(c, p)
	c.Flags().DurationVar(&p.Jobs, "wait-for-jobs", 0,
		"how long each drain first waits for Jobs that an eviction would fail for good; 0 takes --workload-timeout")
}

func addWorkloadWaitFlags(c *cobra.Command, p *cordon.Patience) {
	c.Flags().DurationVar(&p.Timeout, "workload-timeout", cordon.DefaultWorkloadTimeout, "how long to wait for evicted workloads to be as ready as before")
	c.Flags().BoolVar(&p.Ignore, "ignore-workloads", false, "go on even if evicted workloads do not become ready again, or Jobs fail")
	c.MarkFlagsMutuallyExclusive("workload-timeout", "ignore-workloads")
}

func checkWorkloadFlags(p cordon.Patience) error {
	if p.Jobs < 0 {
		return fmt.Errorf("--wait-for-jobs %s: want a time such as 1h", p.Jobs)
	}
	if p.Timeout < time.Second {
		return fmt.Errorf("--workload-timeout %s: want a second or more; --ignore-workloads does not wait at all", p.Timeout)
	}
	return nil
}

func addLeaveOutFlag(c *cobra.Command, workers *[]string) {
	c.Flags().StringSliceVar(workers, "leave-out", nil, "go on without these workers, such as dead ones; a later run catches them up")
}

// workersToLeaveOut checks the names of --leave-out, and returns them as the inventory has them.
func workersToLeaveOut(cluster *inventory.Cluster, given []string) (names []string, err error) {
	workers := inventory.HostNames(cluster.Workers())
	var wrong []string
	for _, name := range given {
		if name = strings.ToLower(strings.TrimSpace(name)); !slices.Contains(workers, name) {
			wrong = append(wrong, fmt.Sprintf("%q", name))
		} else if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(wrong) > 0 {
		return nil, &exitcode.UsageError{Err: fmt.Errorf("--leave-out: the inventory has no worker %s; only its workers can be left out: %s",
			strings.Join(wrong, ", "), cmp.Or(strings.Join(workers, ", "), "it has none"))}
	}
	return names, nil
}

func requireSecond(flag string, d time.Duration) error {
	if d < time.Second {
		return &exitcode.UsageError{Err: fmt.Errorf("--%s %s: want a second or more", flag, d)}
	}
	return nil
}
