package verb

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
)

const rotateHelp = `rotate-ca replaces the CAs of the cluster, etcd and the front proxy, in two runs.
Each restarts the masters one at a time, and the kubelets.

The first run has new CAs issue every certificate, and restarts kube-proxy, CoreDNS and
the pod network. Old kubeconfigs and running pods keep working. Then, in your own time,
replace all kubeconfigs with "ha-install kubeconfig" and restart your pods.

The second run, with --finish, ends the trust in the old CAs. Old kubeconfigs stop
working, and so does every client that knows only the old CA, even with a valid token.
It refuses while a node has an old certificate, or a pod predates the first run.

Both runs refuse while the cluster has Nodes that the inventory lacks, because those
would be cut off. A worker that missed a rotation comes back with "ha-install apply".

The key of the service accounts stays, so their tokens remain valid. See also
"certs rotate-service-account-key" and "certs rotate-encryption-key".

--from names a directory with your own new CAs: ca, and both or neither of etcd/ca and
front-proxy-ca, each as .crt and .key. A CA may be an intermediate, with its chain.
Each old CA signs its successor, so it must not have expired, nor be a root with a
path length of 0.

A failure stops the run before the next master. Run the same command again to resume.`

func newCertsRotate() *cobra.Command {
	var task approval.TaskFlags
	var outage outageFlags
	var o rotate.Options
	c := cli.InventoryArg(&cobra.Command{
		Use:   "rotate-ca INVENTORY",
		Short: "Replace the cluster's CAs without cutting off a client",
		Long:  rotateHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install certs rotate-ca inventory.yaml
  ha-install certs rotate-ca --from new-cas inventory.yaml
  ha-install certs rotate-ca --finish inventory.yaml`,
	})
	task.Add(c)
	outage.add(c)
	c.Flags().StringVar(&o.From, "from", "", "a directory with the new CAs; default: generate them")
	c.Flags().BoolVar(&o.Finish, "finish", false, "end the trust in the old CAs")
	c.Flags().BoolVar(&o.IgnoreOldPods, "ignore-old-pods", false, "with --finish: go on although pods may know only the old CA")
	_ = c.MarkFlagDirname("from") // cannot fail: the flag exists
	c.MarkFlagsMutuallyExclusive("from", "finish")
	c.RunE = func(c *cobra.Command, args []string) error {
		unchanged := "nothing to do before --finish"
		if o.Finish {
			unchanged = "nothing to finish: no rotation is under way"
		} else if o.IgnoreOldPods {
			return &exitcode.UsageError{Err: errors.New("--ignore-old-pods needs --finish")}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		return outage.run(c, args, &task, approval.Task{Workflow: rotate.Workflow(o), Cluster: cluster, Base: base, Unchanged: unchanged})
	}
	return c
}
