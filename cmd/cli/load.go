package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Load reads an inventory and validates it and its generated configuration, without
// contacting a host. It also returns the inventory's directory. Warnings go to
// standard error.
func Load(c *cobra.Command, file string) (*inventory.Cluster, string, error) {
	s, err := loadInventory(c, file, nil, toRead)
	if err != nil {
		return nil, "", err
	}
	return s.Cluster, s.BaseDir, nil
}

// LoadToApply is like Load, but also checks the files that the inventory refers to.
func LoadToApply(c *cobra.Command, file string) (*inventory.Cluster, string, error) {
	return LoadWithOverride(c, file, nil)
}

// LoadWithOverride is like LoadToApply, but first applies change to the parsed inventory.
func LoadWithOverride(c *cobra.Command, file string, change func(*session.Session) error) (*inventory.Cluster, string, error) {
	return loadWithFiles(c, file, change, toApply)
}

// LoadToRepair is like LoadToApply, but only warns of settings that a cluster may have run with.
func LoadToRepair(c *cobra.Command, file string) (*inventory.Cluster, string, error) {
	return loadWithFiles(c, file, nil, toRepair)
}

// loadPurpose says how much of an inventory a command needs to be right.
type loadPurpose int

const (
	toRead   loadPurpose = iota
	toRepair             // also the files that it names
	toApply              // also the settings of inputs.StrictIssues
)

func loadWithFiles(c *cobra.Command, file string, change func(*session.Session) error, purpose loadPurpose) (*inventory.Cluster, string, error) {
	s, err := loadInventory(c, file, change, purpose)
	if err != nil {
		return nil, "", err
	}
	for _, w := range inputs.Warnings(s) {
		fmt.Fprintln(c.ErrOrStderr(), w)
	}
	issues, err := usertext.Cancelable(c.Context(), func() ([]inventory.Issue, error) {
		absent, wrong := inputs.CheckFiles(s)
		if purpose == toRepair { // the masters and their backups have these
			absent = slices.DeleteFunc(absent, func(i inventory.Issue) bool { return strings.HasPrefix(i.Path, "spec.masterFiles[") })
		}
		return append(absent, wrong...), nil
	})
	if err != nil {
		return nil, "", err
	}
	if err := inventory.Join(issues...); err != nil {
		return nil, "", &exitcode.InvalidError{Err: err}
	}
	return s.Cluster, s.BaseDir, nil
}

// loadInventory reads and validates an inventory. Unless it is only read, the error for an
// invalid inventory also covers the files that it refers to.
func loadInventory(c *cobra.Command, file string, change func(*session.Session) error, purpose loadPurpose) (*session.Session, error) {
	files := purpose != toRead
	data, err := ReadInventory(c, file)
	if err != nil {
		return nil, err
	}
	cluster, warnings, err := parse(file, data)
	for _, w := range warnings {
		fmt.Fprintln(c.ErrOrStderr(), w)
	}
	if err != nil {
		var absent, wrong []inventory.Issue
		if files {
			absent, wrong = fileIssues(err, file)
		}
		return nil, new(Validation).add(err, inventory.Join(append(absent, wrong...)...))
	}
	base, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, err
	}
	s := &session.Session{Cluster: cluster, BaseDir: base, Log: c.ErrOrStderr()}
	if change != nil {
		if err := change(s); err != nil {
			return nil, err
		}
	}
	if files {
		warnings, err := usertext.Cancelable(c.Context(), func() ([]inventory.Issue, error) { return inputs.ManifestWarnings(s), nil })
		if err != nil {
			return nil, err
		}
		for _, w := range warnings {
			fmt.Fprintln(c.ErrOrStderr(), w)
		}
	}
	doubtful := inputs.StrictIssues(s)
	if purpose != toApply {
		for _, issue := range doubtful {
			issue.Warning = true
			fmt.Fprintln(c.ErrOrStderr(), issue)
		}
		doubtful = nil
	}
	if err := new(Validation).add(inputs.ValidateRendered(s), inventory.Join(doubtful...)); err != nil {
		return nil, err
	}
	return s, nil
}

// ReadInventory reads the file, or standard input for "-".
func ReadInventory(c *cobra.Command, file string) ([]byte, error) {
	data, err := usertext.Cancelable(c.Context(), func() ([]byte, error) {
		if file == "-" {
			return usertext.InventoryLimit.Read("standard input", c.InOrStdin())
		}
		return usertext.InventoryLimit.ReadFile(file)
	})
	if errors.Is(err, usertext.ErrTooLarge) {
		return nil, &exitcode.InvalidError{Err: err}
	}
	if errors.Is(err, fs.ErrNotExist) {
		if !slices.Contains([]string{".yaml", ".yml"}, filepath.Ext(file)) { // probably a host name
			return nil, &exitcode.InvalidError{Err: fmt.Errorf("%w; want an inventory here: %s", err, c.UseLine())}
		}
		return nil, &exitcode.InvalidError{Err: fmt.Errorf("%w; `ha-install init %s` writes one to start from", err, Path(file))}
	}
	if err == nil {
		nameInHints(c, file)
	}
	return data, err
}

// parse reads an inventory. If it is invalid, parse also checks its raw fields, so
// that the user sees all errors at once.
func parse(file string, data []byte) (*inventory.Cluster, []inventory.Issue, error) {
	cluster, warnings, err := parseInventory(file, data)
	if wrong := (*inventory.Errors)(nil); errors.As(err, &wrong) && wrong.Read != nil {
		read := &session.Session{Cluster: wrong.Read}
		err = phase.Join(err, inputs.ValidateFields(read), inventory.Join(inputs.StrictIssues(read)...))
	}
	return cluster, warnings, err
}

// fileIssues checks the files that an invalid inventory refers to, so that the user
// sees all errors at once. absent and wrong list the missing and the invalid files.
func fileIssues(err error, file string) (absent, wrong []inventory.Issue) {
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
	absent, wrong = inputs.CheckFiles(&session.Session{Cluster: bad.Read, BaseDir: base})
	return slices.DeleteFunc(absent, told), slices.DeleteFunc(wrong, told)
}

// Validation is what `validate -o json` prints.
type Validation struct {
	Valid  bool              `json:"valid"`
	Issues []inventory.Issue `json:"issues"`          // in file order, including warnings
	Error  string            `json:"error,omitempty"` // errors without a position in the file
	Zones  quorum.Zones      `json:"zones,omitempty"` // what the loss of each zone would leave of a healthy cluster
}

// CheckInventory validates an inventory. The error joins all issues except warnings.
func CheckInventory(file string, data []byte) (*inventory.Cluster, Validation, error) {
	v := Validation{Issues: []inventory.Issue{}}
	cluster, warnings, err := parse(file, data)
	v.Issues = append(v.Issues, warnings...)
	if err != nil {
		absent, wrong := fileIssues(err, file)
		v.warn(absent)
		return nil, v, v.add(err, inventory.Join(wrong...))
	}
	base, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, v, v.add(err)
	}
	s := &session.Session{Cluster: cluster, BaseDir: base}
	absent, wrong := inputs.CheckFiles(s)
	absentAddons, wrongAddons, doubts := inputs.ValidateAddons(s)
	v.warn(slices.Concat(absent, absentAddons, doubts))
	_, unreadURLs := inputs.AlertReceivers(s)
	v.warn(slices.Concat(inputs.CopyWarnings(s), unreadURLs))
	v.warn(inputs.ManifestWarnings(s))
	v.warn(inputs.Warnings(s))
	v.judgeZones(cluster)
	err = v.add(inputs.ValidateRendered(s), inventory.Join(slices.Concat(wrong, wrongAddons, inputs.StrictIssues(s))...))
	return cluster, v, err
}

// judgeZones warns of each zone that must not fail, at its first host.
func (v *Validation) judgeZones(c *inventory.Cluster) {
	v.Zones = quorum.ProjectZones(quorum.AllHealthy(inventory.HostNames(c.ControlPlanes())), c.ZoneByHost(), inventory.HostNames(c.Balancers()))
	for _, z := range v.Zones.Critical() {
		hint := "put the balancers into two zones"
		if !z.After.Holds() {
			hint = "spread the masters over three zones, as 1+1+1 or 2+2+1"
		}
		first := slices.IndexFunc(c.Spec.Hosts, func(h inventory.Host) bool { return h.Zone == z.Zone })
		v.warn([]inventory.Issue{c.Issue(fmt.Sprintf("spec.hosts[%d].zone", first), z.String(), hint)})
	}
}

// warn records issues as warnings. A missing file, for example, may exist on the
// machine that runs apply.
func (v *Validation) warn(issues []inventory.Issue) {
	for _, issue := range issues {
		issue.Warning = true
		v.Issues = append(v.Issues, issue)
	}
}

// add records errs and returns them joined, those with a file position first.
func (v *Validation) add(errs ...error) error {
	var issues []inventory.Issue
	var others []error
	for _, err := range failure.Flatten(errs...) {
		if bad := (*inventory.Errors)(nil); errors.As(err, &bad) {
			issues = append(issues, bad.Issues...)
		} else {
			others = append(others, err)
		}
	}
	v.Issues = strictyaml.Sorted(append(v.Issues, issues...))
	if err := errors.Join(others...); err != nil {
		v.Error = err.Error()
	}
	v.Valid = len(issues)+len(others) == 0
	if v.Valid {
		return nil
	}
	return &exitcode.InvalidError{Err: errors.Join(append([]error{inventory.Join(issues...)}, others...)...)}
}
