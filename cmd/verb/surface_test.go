package verb

import (
	"cmp"
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/verb/bundlecmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/audit"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// TestPublicSurface pins what scripts and stored files depend on. A new line in
// the golden file is a feature; a changed or missing line breaks users. The file
// holds no Go names and no prose, so refactoring and rewording leave it alone.
func TestPublicSurface(t *testing.T) {
	root := newRoot()
	strictHelp(root)
	lines := append(verbSurface(root), "", fmt.Sprintf("exit %3d success", exitcode.OK))
	var exits []string
	for name, err := range publicErrors {
		exits = append(exits, fmt.Sprintf("exit %3d %s", exitcode.Of(err), name))
	}
	slices.Sort(exits)
	lines = append(lines, exits...)
	for _, name := range slices.Sorted(maps.Keys(publicDocuments)) {
		fields := fieldSurface(t, "  ", reflect.TypeOf(publicDocuments[name]))
		slices.Sort(fields)
		lines = append(append(lines, "", name), fields...)
	}
	golden.Check(t, "surface.txt", []byte(strings.Join(lines, "\n")+"\n"))
}

// publicErrors has one error of each kind that selects an exit code.
var publicErrors = map[string]error{
	"other":              errors.New("other"),
	"no-backup":          backupcmd.ErrNoBackup,
	"pending-changes":    exitcode.ErrChanges,
	"declined":           exitcode.ErrDeclined,
	"inventory":          &inventory.Errors{},
	"rendered-config":    &exitcode.InvalidError{},
	"conflict":           &failure.ConflictError{},
	"preflight":          &preflight.Failure{},
	"external-balancer":  &endpoint.BalancerError{},
	"hosts-unreachable":  &session.UnreachableError{},
	"ssh-dial":           &host.UnreachableError{},
	"ssh-host-key":       &host.HostKeyError{},
	"ssh-login":          &host.AuthError{},
	"ssh-lost":           host.ErrConnectionLost,
	"sudo":               &host.SudoError{},
	"kubeadm":            &kubehost.StepError{},
	"crash":              failure.ErrCrash,
	"kubelet":            &kubehost.KubeletError{},
	"remote-command":     &host.RunError{},
	"rebooted":           &host.RebootError{},
	"step-lost":          &host.StepLostError{},
	"host-disk-full":     &host.NoSpaceError{},
	"locked":             &session.LockedError{},
	"fenced":             &host.FencedError{},
	"stale-plan":         &session.StalePlanError{},
	"host-alive":         &liveness.AliveError{},
	"no-leader":          &gate.NoLeaderError{},
	"refused-pass":       &quorum.Error{Verdict: quorum.Verdict{State: quorum.Pass}},
	"refused-degraded":   &quorum.Error{Verdict: quorum.Verdict{State: quorum.Degraded}},
	"refused-no-quorum":  &quorum.Error{Verdict: quorum.Verdict{State: quorum.NoQuorum}},
	"refused-split":      &quorum.Error{Verdict: quorum.Verdict{State: quorum.Split}},
	"refused-unknown":    &quorum.Error{Verdict: quorum.Verdict{State: quorum.Unknown}},
	"status-degraded":    exitcode.StatusError(quorum.Degraded),
	"status-no-quorum":   exitcode.StatusError(quorum.NoQuorum),
	"status-split":       exitcode.StatusError(quorum.Split),
	"status-unknown":     exitcode.StatusError(quorum.Unknown),
	"drill-degraded":     &gate.UnhealthyError{State: quorum.Degraded},
	"drill-no-quorum":    &gate.UnhealthyError{State: quorum.NoQuorum},
	"drill-failed":       exitcode.ErrDrill,
	"verify-damaged":     exitcode.ErrDamaged,
	"restore-damaged":    &backup.DamagedError{},
	"drain":              &kube.DrainError{},
	"workloads":          &cordon.WorkloadsError{},
	"window":             &reboot.WindowError{},
	"audit":              exitcode.ErrAudit,
	"software-check":     exitcode.ErrMismatch,
	"certificate-expiry": exitcode.ErrExpiry,
	"copy-upload":        &snapshot.CopiesError{},
	"copy-list-or-prune": exitcode.ErrCopies,
	"usage":              &exitcode.UsageError{},
	"canceled":           context.Canceled,
	"stopped":            &phase.StoppedError{},
}

// publicDocuments has one value of each JSON document that is printed or stored.
var publicDocuments = map[string]any{
	"output adopt --from":                   described{},
	"output audit":                          audit.Report{},
	"output inventory":                      history.Applied{},
	"output backup copy":                    backupcmd.CopyOutput{},
	"output backup fetch":                   backupcmd.FetchOutput{},
	"output backup list":                    backupcmd.ListOutput{},
	"output backup objects --deleted":       backupcmd.DeletedOutput{},
	"output backup prune":                   backupcmd.PruneOutput{},
	"output backup verify":                  backupcmd.VerifyOutput{},
	"output bundle create":                  bundlecmd.Created{},
	"output software check":                 bundlecmd.CheckReport{},
	"output software sources":               bundlecmd.SourceList{},
	"output software cache":                 bundlecmd.CacheList{},
	"output versions, without an inventory": releaseList{},
	"output certs check":                    status.Certificates{},
	"output debug":                          debugArchive{},
	"output drill":                          drill.Report{},
	"output etcd members, etcd alarms list": status.EtcdMembers{},
	"output explain":                        explanation{},
	"output history certificates":           certificatesOutput{},
	"output history":                        historyOutput{},
	"output history show":                   history.Operation{},
	"output preflight":                      preflight.Report{},
	"output status":                         status.Status{},
	"output validate":                       cli.Validation{},
	"output version":                        buildVersions{},
	"output versions":                       status.Versions{},

	"event":                phase.Event{},
	"event run":            progress.RunHead{},
	"event summary":        progress.RunSummary{},
	"event data.backup":    snapshot.Result{},
	"event data.copy":      snapshot.CopyResult{},
	"event data.decision":  quorum.Decision{},
	"event data.drill":     drill.Result{},
	"event data.preflight": preflight.Report{},
	"event data.quorum":    quorum.Verdict{},

	"stored marker": state.Marker{},
	"stored restore-note, event data.restore":       state.RestoreNote{},
	"stored backup-manifest":                        backup.Manifest{},
	"stored bundle-manifest, output bundle inspect": bundle.Manifest{},
	"stored inventory":                              inventory.Cluster{},
	"stored journal":                                session.Entry{},
	"stored lock":                                   host.Holder{},
	"stored plan, output plan":                      session.Plan{},
	"stored schedule-config":                        templates.BackupConfig{},
	"stored schedule-record":                        schedule.BackupRecord{},
	"stored schedule-state":                         schedule.State{},
}

// verbSurface lists c and its subcommands with their flags. It probes which
// argument counts, up to three, each one accepts.
func verbSurface(c *cobra.Command) []string {
	var counts []int
	for n := range 4 {
		if c.ValidateArgs(slices.Repeat([]string{"x"}, n)) == nil {
			counts = append(counts, n)
		}
	}
	lines := []string{fmt.Sprintf("verb %s%s args=%v aliases=%v hidden=%t", c.CommandPath(), strings.TrimPrefix(c.Use, c.Name()), counts, c.Aliases, c.Hidden)}
	c.InitDefaultVersionFlag()
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		line := "  --" + f.Name
		if f.Shorthand != "" {
			line += " -" + f.Shorthand
		}
		line += fmt.Sprintf(" %s default=%q", f.Value.Type(), f.DefValue)
		if complete, ok := c.GetFlagCompletionFunc(f.Name); ok {
			if values, _ := complete(c, nil, ""); len(values) > 0 {
				line += fmt.Sprintf(" values=%v", values)
			}
		}
		for _, rule := range []string{"mutually_exclusive", "one_required"} {
			if groups := f.Annotations["cobra_annotation_"+rule]; groups != nil {
				line += fmt.Sprintf(" %s=%q", rule, groups)
			}
		}
		lines = append(lines, line)
	})
	for _, sub := range c.Commands() {
		lines = append(lines, verbSurface(sub)...)
	}
	return lines
}

// fieldSurface lists the JSON paths of a struct's fields. "?" marks a field that
// may be omitted.
func fieldSurface(t *testing.T, path string, typ reflect.Type) (lines []string) {
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	for i := range typ.NumField() {
		f := typ.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		child := path + "." + cmp.Or(name, f.Name)
		if strings.Contains(options, "omit") {
			child += "?"
		}
		switch {
		case name == "-", !f.IsExported() && !f.Anonymous:
		case f.Anonymous && name == "":
			lines = append(lines, fieldSurface(t, path, f.Type)...)
		case strings.Contains(options, "string"):
			lines = append(lines, child+" string")
		default:
			lines = append(lines, valueSurface(t, child, f.Type)...)
		}
	}
	return lines
}

// valueSurface lists the JSON kind of every leaf at or below path.
func valueSurface(t *testing.T, path string, typ reflect.Type) []string {
	if strings.Count(path, ".") > 12 {
		t.Fatalf("%s: the type is recursive", path)
	}
	zero := reflect.New(typ).Interface()
	switch zero.(type) {
	case *time.Time:
		return []string{path + " timestamp"}
	case *[]byte:
		return []string{path + " base64"}
	case *inventory.Backup, *inventory.Certificates: // its encoding only leaves out the defaults
		return fieldSurface(t, path, typ)
	case json.Marshaler, encoding.TextMarshaler: // its encoding decides, below
	default:
		switch typ.Kind() {
		case reflect.Pointer:
			return valueSurface(t, path, typ.Elem())
		case reflect.Struct:
			return fieldSurface(t, path, typ)
		case reflect.Slice, reflect.Array:
			return valueSurface(t, path+"[]", typ.Elem())
		case reflect.Map:
			return valueSurface(t, path+".*", typ.Elem())
		case reflect.String:
			return []string{path + " string" + enumValues(t, typ)}
		}
	}
	data, err := json.Marshal(zero)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	kinds := map[byte]string{'"': "string", 'f': "boolean", '0': "number", 'n': "any", '{': "object", '[': "array"}
	return []string{path + " " + kinds[data[0]]}
}

// enumValues lists the constants of a string type. Reflection cannot see
// constants, so it reads the source of the type's package.
func enumValues(t *testing.T, typ reflect.Type) string {
	dir, ours := strings.CutPrefix(typ.PkgPath(), "github.com/ha-install/ha-install/")
	if !ours {
		return ""
	}
	files, err := filepath.Glob(filepath.Join("../..", dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	constant := regexp.MustCompile(` ` + typ.Name() + ` +=( "[^"]*")`)
	var values []string
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range constant.FindAllSubmatch(source, -1) {
			values = append(values, string(match[1]))
		}
	}
	slices.Sort(values)
	return strings.Join(values, "")
}
