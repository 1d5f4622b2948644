package verb

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
)

const encryptionKeyHelp = `rotate-encryption-key replaces the key that encrypts Secrets in etcd, in two runs.

The first run restarts each master twice, one at a time: all API servers must be able
to read with the new key before any writes with it. It then stores every Secret again.

The second run, with --finish, asks etcd whether any Secret still needs an old key, and
stores those again. It then restarts each master without the old key.

Older backups still restore, because the masters keep the old key in a file that no API
server reads. "ha-install backup list" shows which key each backup needs.

It refuses an encryption configuration of your own, such as one with a KMS plugin.`

const serviceAccountKeyHelp = `rotate-service-account-key replaces the key that signs the tokens of service accounts,
in two runs. Between them, tokens of both keys work.

The first run restarts each master twice, one at a time: all API servers must accept the
new key before any signs with it. It then restarts the kubelets, which give their pods
new tokens. Pods keep running. Then, in your own time, renew the tokens in Secrets, and
those that you gave to clients outside the cluster.

The second run, with --finish, restarts each master without the old key. It refuses while
a pod or a Secret has a token of that key. It cannot see tokens outside the cluster, nor
a program that has read its token only once.`

func newEncryptionKeyRotate() *cobra.Command {
	return keyRotation(&rotate.KeyOptions{}, rotate.EncryptionKey, &cobra.Command{
		Use:   "rotate-encryption-key INVENTORY",
		Short: "Replace the key that encrypts Secrets, and store them all again",
		Long:  encryptionKeyHelp,
		Example: `  ha-install certs rotate-encryption-key inventory.yaml
  ha-install certs rotate-encryption-key --finish inventory.yaml`,
	})
}

func newServiceAccountKeyRotate() *cobra.Command {
	var o rotate.KeyOptions
	c := keyRotation(&o, rotate.ServiceAccountKey, &cobra.Command{
		Use:   "rotate-service-account-key INVENTORY",
		Short: "Replace the key that signs the tokens of service accounts",
		Long:  serviceAccountKeyHelp,
		Example: `  ha-install certs rotate-service-account-key inventory.yaml
  ha-install certs rotate-service-account-key --finish inventory.yaml`,
	})
	c.Flags().BoolVar(&o.IgnoreOldTokens, "ignore-old-tokens", false, "with --finish: go on although pods or Secrets may have tokens of the old key")
	return c
}

// keyRotation completes a verb that replaces a key.
func keyRotation(o *rotate.KeyOptions, workflow func(rotate.KeyOptions) session.Workflow, c *cobra.Command) *cobra.Command {
	var task approval.TaskFlags
	var outage outageFlags
	c = cli.InventoryArg(c)
	c.Long += "\n\nA failure stops the run before the next master. Run the same command again to resume.\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp
	task.Add(c)
	outage.add(c)
	c.Flags().BoolVar(&o.Finish, "finish", false, "make the API servers drop the old key")
	c.RunE = func(c *cobra.Command, args []string) error {
		unchanged := "nothing to do before --finish"
		if o.Finish {
			unchanged = "nothing to finish: no rotation is under way"
		} else if o.IgnoreOldTokens {
			return &exitcode.UsageError{Err: errors.New("--ignore-old-tokens needs --finish")}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		return outage.run(c, args, &task, approval.Task{Workflow: workflow(*o), Cluster: cluster, Base: base, Unchanged: unchanged})
	}
	return c
}
