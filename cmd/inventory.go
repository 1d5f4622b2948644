package cmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/inputs"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

// readInventory reads the file, or standard input for "-".
func readInventory(c *cobra.Command, file string) ([]byte, error) {
	data, err := heeding(c.Context(), func() ([]byte, error) {
		if file == "-" {
			return io.ReadAll(c.InOrStdin())
		}
		return os.ReadFile(file)
	})
	if errors.Is(err, fs.ErrNotExist) {
		if !slices.Contains([]string{".yaml", ".yml"}, filepath.Ext(file)) { // probably a host name
			return nil, &invalidError{Err: fmt.Errorf("%w; want an inventory here: %s", err, c.UseLine())}
		}
		return nil, &invalidError{Err: fmt.Errorf("%w; `ha-install init %s` writes one to start from", err, file)}
	}
	return data, err
}

// parse reads an inventory. If it is invalid, parse also checks its raw fields, so
// that the user sees all errors at once.
func parse(file string, data []byte) (*inventory.Cluster, []inventory.Issue, error) {
	cluster, warnings, err := inventory.Parse(file, data)
	if wrong := (*inventory.Errors)(nil); errors.As(err, &wrong) && wrong.Read != nil {
		err = phase.Join(err, inputs.ValidateFields((&session.Session{Cluster: wrong.Read})))
	}
	return cluster, warnings, err
}

// filesOf checks the files that an invalid inventory refers to, so that the user
// sees all errors at once. absent and wrong list the missing and the invalid files.
func filesOf(err error, file string) (absent, wrong []inventory.Issue) {
	bad := (*inventory.Errors)(nil)
	if !errors.As(err, &bad) || bad.Read == nil {
		return nil, nil
	}
	base, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, nil // reported once the other errors are fixed
	}
	told := func(i inventory.Issue) bool {
		return slices.ContainsFunc(bad.Issues, func(o inventory.Issue) bool { return o.Path == i.Path })
	}
	absent, wrong = inputs.CheckFiles((&session.Session{Cluster: bad.Read, BaseDir: base}))
	return slices.DeleteFunc(absent, told), slices.DeleteFunc(wrong, told)
}

func newInit() *cobra.Command {
	return &cobra.Command{
		Use:   "init [FILE]",
		Short: "Write a commented inventory to start from",
		Long:  "init writes a commented inventory to FILE, or to standard output. It never overwrites a file.",
		Args:  usage(cobra.MaximumNArgs(1)),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 || args[0] == "-" {
				_, err := c.OutOrStdout().Write(inventory.Example())
				return err
			}
			f, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
			if err != nil {
				return err
			}
			_, err = f.Write(inventory.Example())
			return errors.Join(err, f.Close())
		},
	}
}

func newValidate() *cobra.Command {
	var output string
	c := inventoryArg(&cobra.Command{
		Use:   "validate INVENTORY",
		Short: "Check an inventory and its generated configuration, without contacting hosts",
		Long: `validate reports every error in an inventory, with its line number. It checks the
fields, the generated kubeadm configuration, and the referenced files (bundle, CA
files, manifests, SSH keys). A file missing on this machine is a warning here, and
an error for apply.`,
	})
	outputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		var cluster *inventory.Cluster
		var v validation
		data, err := readInventory(c, args[0])
		if err == nil {
			cluster, v, err = check(args[0], data)
		} else {
			v = validation{Issues: []inventory.Issue{}, Error: err.Error()}
		}
		if output == "json" {
			if encoding := writeJSON(c.OutOrStdout(), v); encoding != nil {
				return encoding
			}
			if err != nil {
				return &saidError{Err: err}
			}
			return nil
		}
		for _, issue := range v.Issues {
			if issue.Warning {
				fmt.Fprintln(c.ErrOrStderr(), issue)
			}
		}
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s is valid: cluster %s, Kubernetes %s, %d masters, %d workers, %d balancers\n", args[0],
			cluster.Metadata.Name, cluster.Spec.Kubernetes.Version, len(cluster.ControlPlanes()), len(cluster.Workers()), len(cluster.Balancers()))
		return err
	}
	return c
}

// validation is what `validate -o json` prints.
type validation struct {
	Valid  bool              `json:"valid"`
	Issues []inventory.Issue `json:"issues"`          // in file order, including warnings
	Error  string            `json:"error,omitempty"` // errors without a position in the file
}

// check validates an inventory. The error joins all issues except warnings.
func check(file string, data []byte) (*inventory.Cluster, validation, error) {
	v := validation{Issues: []inventory.Issue{}}
	cluster, warnings, err := parse(file, data)
	v.Issues = append(v.Issues, warnings...)
	if err != nil {
		absent, wrong := filesOf(err, file)
		v.warn(absent)
		return nil, v, v.add(err, inventory.Join(wrong...))
	}
	base, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, v, v.add(err)
	}
	site := &session.Session{Cluster: cluster, BaseDir: base}
	absent, wrong := inputs.CheckFiles(site)
	v.warn(absent)
	v.warn(inputs.ManifestWarnings(site))
	v.warn(inputs.Warnings(site))
	err = v.add(inputs.ValidateRendered(site), inventory.Join(wrong...))
	return cluster, v, err
}

// warn records issues as warnings. A missing file, for example, may exist on the
// machine that runs apply.
func (v *validation) warn(absent []inventory.Issue) {
	for _, issue := range absent {
		issue.Warning = true
		v.Issues = append(v.Issues, issue)
	}
}

// add records errs and returns them joined, those with a file position first.
func (v *validation) add(errs ...error) error {
	var issues []inventory.Issue
	var others []error
	for _, err := range failure.Flatten(errs...) {
		if bad := (*inventory.Errors)(nil); errors.As(err, &bad) {
			issues = append(issues, bad.Issues...)
		} else {
			others = append(others, err)
		}
	}
	v.Issues = inventory.Sorted(append(v.Issues, issues...))
	if err := errors.Join(others...); err != nil {
		v.Error = err.Error()
	}
	v.Valid = len(issues)+len(others) == 0
	if v.Valid {
		return nil
	}
	return &invalidError{Err: errors.Join(append([]error{inventory.Join(issues...)}, others...)...)}
}

func newSchema() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the inventory's JSON Schema, for editor completion",
		Args:  usage(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			schema, err := inventory.Schema()
			if err != nil {
				return err
			}
			_, err = c.OutOrStdout().Write(schema)
			return err
		},
	}
}
