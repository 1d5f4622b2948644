package verb

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/hostlist"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
)

const initHelp = `init writes a commented inventory to FILE, or to standard output. It never overwrites a file.
--shape chooses the cluster: "one" is a single machine, "three" are three machines that also run
pods, and "workers" has masters, balancers and workers. The cluster is named after FILE, or after
its directory if FILE is inventory.yaml.

With --from, it writes the hosts that another tool lists: the output of "terraform output
-json" (also in KubeOne's shape), an Ansible or Kubespray inventory (INI, YAML, or the output
of "ansible-inventory --list"), kubeone.yaml, or k0sctl.yaml. It copies no password and no private key.
Standard error says what it could not carry over, and what the inventory still needs.`

func newInit() *cobra.Command {
	var from, shape string
	c := &cobra.Command{
		Use:   "init [FILE]",
		Short: "Write a commented inventory to start from",
		Long:  initHelp,
		Example: `  ha-install init inventory.yaml
  ha-install init --shape three inventory.yaml
  ha-install init --from hosts.ini inventory.yaml`,
		Args: cli.UsageArgs(cobra.MaximumNArgs(1)),
	}
	c.Flags().StringVar(&from, "from", "", "take the hosts from this file of Terraform, Ansible or k0sctl; - is standard input")
	c.Flags().StringVar(&shape, "shape", "workers", "the cluster to describe: one, three or workers")
	shapes := slices.Sorted(maps.Keys(inventory.ExampleShapes()))
	_ = c.RegisterFlagCompletionFunc("shape", cobra.FixedCompletions(shapes, cobra.ShellCompDirectiveNoFileComp)) // cannot fail: the flag exists
	c.RunE = func(c *cobra.Command, args []string) error {
		file := append(args, "-")[0]
		if !slices.Contains(shapes, shape) {
			return &exitcode.UsageError{Err: fmt.Errorf("--shape %q: want one, three or workers", shape)}
		}
		if !c.Flags().Changed("from") {
			named := bytes.Replace(inventory.ExampleShapes()[shape], []byte("name: example #"), []byte("name: "+clusterNameFor(file)+" #"), 1)
			return createInventory(c, file, named)
		}
		if c.Flags().Changed("shape") {
			return &exitcode.UsageError{Err: errors.New("--shape and --from exclude each other: the list has its own hosts")}
		}
		if from == "" {
			return &exitcode.UsageError{Err: errors.New("--from: want a file, or - for standard input")}
		}
		return initFrom(c, from, file)
	}
	return c
}

// clusterNameFor takes the name of the file, or else of its directory. Clusters of one name would share
// a directory of backups, and the word that confirms a deletion.
func clusterNameFor(file string) string {
	dir, _ := filepath.Abs(filepath.Dir(file)) // without it, the last name serves
	stem, _, _ := strings.Cut(filepath.Base(file), ".")
	for _, name := range []string{stem, filepath.Base(dir)} {
		name = strings.NewReplacer("_", "-", " ", "-", ".", "-").Replace(strings.ToLower(name))
		var parsed any
		isText := yaml.Unmarshal([]byte(name), &parsed) == nil && parsed == name // YAML reads "2027" and "no" as something else
		if isText && name != "inventory" && name != "cluster" && len(validation.IsDNS1123Label(name)) == 0 {
			return name
		}
	}
	return "example"
}

func createInventory(c *cobra.Command, file string, text []byte) error {
	if file == "-" {
		_, err := redact.Unwrap(c.OutOrStdout()).Write(text)
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

// initFrom writes the inventory even if it is not valid yet: most lists lack the endpoint.
func initFrom(c *cobra.Command, from, file string) error {
	source, err := cli.ReadHostList(c, from, filepath.Dir(file))
	if err != nil {
		return err
	}
	list, err := usertext.Cancelable(c.Context(), func() (*hostlist.List, error) { return hostlist.Parse(source) })
	if err != nil {
		return cmp.Or(c.Context().Err(), error(&exitcode.InvalidError{Err: err}))
	}
	text, remarks := list.Inventory()
	if err := createInventory(c, file, text); err != nil {
		return err
	}
	out, count := c.ErrOrStderr(), map[inventory.Role]int{}
	for _, h := range list.Hosts {
		count[h.Role]++
	}
	fmt.Fprintf(out, "%s is %s: took %d masters, %d workers, %d balancers\n", source.Name, list.Format,
		count[inventory.RoleControlPlane], count[inventory.RoleWorker], count[inventory.RoleLoadBalancer])
	for _, note := range list.Notes {
		fmt.Fprintln(out, note)
	}
	for _, remark := range remarks {
		fmt.Fprintln(out, "note: "+remark)
	}
	if file == "-" {
		file = "inventory"
	}
	if _, _, err := cli.CheckInventory(file, text); err != nil {
		fmt.Fprintf(out, "the inventory is written, and still needs this:\n%v\n", err)
	}
	return nil
}
