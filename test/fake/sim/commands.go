package sim

import (
	"context"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	_ "github.com/ha-install/ha-install/provision/step/node" // for its scripts
	"github.com/ha-install/ha-install/templates"
)

const (
	etcdDir   = "/var/lib/etcd"
	pkiDir    = "/etc/kubernetes/pki"
	stepsDir  = "/var/lib/ha-install/steps"
	installed = "installed"
)

const tunnelScript = "/usr/local/libexec/hainstall-tunnel.sh"

// unitKind is what a unit needs to start, and what it reads when it does.
type unitKind struct {
	needs  []string // files
	from   string   // or the package that provides it
	config string   // a directory
	unread string   // the beginning of the paths in it that are another unit's
}

func unitKinds() map[string]unitKind {
	kinds := map[string]unitKind{
		"containerd.service":           {needs: []string{"/usr/local/bin/containerd", "/etc/systemd/system/containerd.service"}, config: "/etc/containerd"},
		"kubelet.service":              {needs: []string{"/usr/local/bin/kubelet", "/etc/systemd/system/kubelet.service"}, config: "/etc/systemd/system/kubelet.service.d"},
		"haproxy.service":              {from: "haproxy", config: "/etc/haproxy"},
		"keepalived.service":           {from: "keepalived", config: "/etc/keepalived"},
		templates.BackupTimer:          {needs: templates.BackupUnits(), config: "/etc/ha-install", unread: "/etc/ha-install/alerts"},
		templates.BackupService:        {needs: templates.BackupUnits()},
		templates.LogService:           {needs: []string{templates.LogUnit}, config: "/etc/ha-install"},
		templates.RenewalTimer:         {needs: templates.RenewalUnits()[:2]},
		templates.RenewalService:       {needs: templates.RenewalUnits()[:2]},
		templates.ReceiveSocket:        {needs: templates.ReceiveUnits(), config: "/etc/systemd/system"},
		"hainstall-tunnel.service":     {needs: []string{"/etc/systemd/system/hainstall-tunnel.service"}, config: tunnelScript},
		"systemd-modules-load.service": {from: "dpkg", config: "/etc/modules-load.d"},
	}
	for name := range strings.FieldsSeq("chronyd chrony systemd-timesyncd ntpsec ntpd ntp openntpd ntpd-rs timemaster phc2sys") {
		kinds[name+".service"] = unitKind{needs: []string{"/usr/lib/systemd/system/" + name + ".service"}}
	}
	return kinds
}

// failure returns the error of a command that exited with a non-zero code.
func (h *Host) failure(argv []string, code int, stderr string) error {
	return &host.RunError{Host: h.name, Argv: argv, Code: code, Stderr: stderr}
}

func (h *Host) unknown(argv []string) error {
	text := fmt.Sprintf("sim: %s: unknown command %.300q", h.name, argv)
	h.w.t.Error(text)
	return h.failure(argv, 127, text)
}

// Run implements host.Writer.
func (h *Host) Run(ctx context.Context, cmd host.Command) (out []byte, err error) {
	argv := cmd.Argv
	if cmd.Stdout != nil {
		return nil, h.talk(ctx, cmd)
	}
	var stdin []byte
	if cmd.Stdin != nil {
		if stdin, err = io.ReadAll(cmd.Stdin); err != nil {
			return nil, err
		}
	}
	parts, part := 1, once(func() (err error) { out, err = h.run(argv, stdin); return err })
	if argv[0] == "dpkg" {
		parts, part = len(argv)-3, func(i int) error { return h.install(argv, argv[3+i]) }
	}
	err = h.call(ctx, name(argv), true, parts, part)
	return out, err
}

// talk runs an interactive script. A cut takes effect before any input or output.
func (h *Host) talk(ctx context.Context, cmd host.Command) error {
	talk, known := h.w.talks[cmd.Argv[min(2, len(cmd.Argv)-1)]]
	if !known {
		return h.unknown(cmd.Argv)
	}
	if err := h.call(ctx, name(cmd.Argv), true, 1, once(func() error { return nil })); err != nil {
		return err
	}
	return talk(h, cmd.Argv[min(4, len(cmd.Argv)):], cmd.Stdin, cmd.Stdout)
}

// name returns the call name of a command, without the text of its scripts.
func name(argv []string) string {
	argv = slices.DeleteFunc(slices.Clone(argv), func(a string) bool { return len(argv) > 5 && strings.Contains(a, "\nprint while") })
	if argv[0] == "perl" {
		argv = append([]string{"perl", "..."}, argv[3:]...)
	}
	if len(argv) > 3 && argv[0] == "bash" { // the arguments depend on which host was first
		argv = []string{"bash", "...", argv[3]}
	}
	if len(argv) > 2 && argv[0] == "sh" {
		argv = append([]string{"sh", "..."}, argv[3:]...)
	}
	return shell.Quote(argv)
}

func (h *Host) run(argv []string, stdin []byte) ([]byte, error) {
	if slices.Equal(argv, []string{"sh", "-c", shell.Text("node/import.sh")}) {
		return nil, h.importImage(argv, stdin)
	}
	switch argv[0] {
	case "systemctl":
		return nil, h.systemctl(argv)
	case "sysctl":
		if slices.Equal(argv[1:], []string{"--system"}) {
			h.Sysctls = h.sums("/etc/sysctl.d")
			h.remove(path.Clean(offDir))
			return nil, nil
		}
	case "ctr":
		if slices.Equal(argv[1:], []string{"-n", "k8s.io", "images", "import", "--local", "--sync-fs", "-"}) {
			return nil, h.importImage(argv, stdin)
		}
	case "haproxy":
		if len(argv) == 4 && slices.Equal(argv[1:3], []string{"-c", "-f"}) {
			return nil, h.checkHAProxy(argv)
		}
	case "containerd":
		if len(argv) == 5 && argv[1] == "--config" && slices.Equal(argv[3:], []string{"config", "dump"}) {
			if !h.hasContainerd() {
				return nil, h.failure(argv, 127, "not found")
			}
			if f, ok := h.Files[argv[2]]; !ok || !strings.Contains(string(f.Content), "version = ") {
				return nil, h.failure(argv, 1, "failed to load TOML")
			}
			return nil, nil
		}
	case "keepalived":
		if len(argv) == 4 && slices.Equal(argv[1:3], []string{"--config-test", "--use-file"}) {
			if h.Packages["keepalived"] != installed {
				return nil, h.failure(argv, 127, "not found")
			}
			if f, ok := h.Files[argv[3]]; ok && !strings.Contains(string(f.Content), "vrrp_instance ") {
				return nil, h.failure(argv, 5, "Unknown keyword")
			}
			return nil, nil // also without a file
		}
	case "systemd-run":
		if slices.Contains(argv, "poweroff") {
			h.powerOffSoon()
			return nil, nil
		}
		return nil, h.checkTurn(argv)
	case "nmcli", "udevadm":
		return nil, h.reloadLinks(argv)
	case "rm":
		for _, p := range argv[2:] {
			h.remove(p)
		}
		return nil, nil
	case "sh", "bash":
		return h.shell(argv)
	case "perl":
		if s, ok := h.w.script[argv[2]]; ok {
			return s(h, argv[3:])
		}
		if len(argv) == 5 {
			return h.changeServer(argv)
		}
	}
	return nil, h.unknown(argv)
}

func (h *Host) shell(argv []string) ([]byte, error) {
	if len(argv) > 2 && argv[1] == "-c" {
		if s, ok := h.w.script[argv[2]]; ok {
			return s(h, argv[min(4, len(argv)):])
		}
		if len(argv) > 3 && argv[3] == "ha-install-facts" {
			return h.facts(argv[4:]), nil
		}
		if len(argv) > 3 && argv[3] == "ha-install-fsync" {
			return []byte("2300 bytes (2.3 kB, 2.2 KiB) copied, 0.0012 s, 1.9 MB/s\n"), nil
		}
	}
	return nil, h.unknown(argv)
}

// hasContainerd reports whether containerd's programs are there.
func (h *Host) hasContainerd() bool {
	_, ok := h.Files["/usr/local/bin/containerd"]
	return ok
}

// ctr returns the error of containerd's client, or nil if it would work.
func (h *Host) ctr(argv []string) error {
	if h.lacksPlugins() {
		return h.withoutPlugins(argv)
	}
	switch {
	case !h.hasContainerd():
		return h.failure(argv, 127, "not found")
	case !h.active("containerd.service"):
		return h.failure(argv, 1, "containerd is not running")
	}
	return nil
}

func (h *Host) importImage(argv []string, archive []byte) error {
	if err := h.ctr(argv); err != nil {
		return err
	}
	f := strings.Fields(string(archive))
	if len(f) != 3 || f[0] != "image" {
		return h.failure(argv, 1, "not an archive")
	}
	h.Images[f[1]] = f[2]
	return nil
}

func (h *Host) checkHAProxy(argv []string) error {
	if h.Packages["haproxy"] != installed {
		return h.failure(argv, 127, "not found")
	}
	f, ok := h.Files[argv[3]]
	if !ok || !strings.Contains(string(f.Content), "backend ") {
		return h.failure(argv, 1, "cannot read "+argv[3])
	}
	if _, ok := h.Files["/etc/haproxy/kubernetes-ca.crt"]; !ok {
		return h.failure(argv, 1, "unable to load the CA file")
	}
	return nil
}

// sums lists the files under a directory with their checksums, to record what a daemon has
// read.
func (h *Host) sums(dir string) string {
	var b strings.Builder
	for _, p := range h.under(dir) {
		if !strings.HasSuffix(p, ".candidate") && p != templates.GuardDropInPath("kubelet") { // only a boot reads that
			fmt.Fprintf(&b, "%s %s\n", p, h.Files[p].sum())
		}
	}
	return b.String()
}

var firstTaints = regexp.MustCompile(` --register-with-taints=[^ "]*`)

// configOf is sums for the files that a unit reads.
func (h *Host) configOf(kind unitKind) (read string) {
	for line := range strings.Lines(h.sums(kind.config)) {
		if strings.HasPrefix(line, templates.NodeNamePath) { // a kubelet registers only when it starts, so it needs no newer taints
			line = firstTaints.ReplaceAllString(string(h.Files[templates.NodeNamePath].Content), "")
		}
		if kind.unread == "" || !strings.HasPrefix(line, kind.unread) {
			read += line
		}
	}
	return read
}

// Query implements host.Reader.
func (h *Host) Query(ctx context.Context, argv ...string) (out []byte, err error) {
	err = h.call(ctx, name(argv), false, 1, once(func() (err error) { out, err = h.query(argv); return err }))
	return out, err
}

func (h *Host) query(argv []string) ([]byte, error) {
	line := strings.Join(argv, " ")
	var b strings.Builder
	switch {
	case argv[0] == "sh":
		return h.shell(argv)
	case line == "date +%s":
		fmt.Fprintln(&b, time.Now().Add(h.Clock).Unix())
	case line == "ss --no-header --tcp --numeric state established sport = :22":
		b.WriteString(h.logins())
	case line == `dpkg-query -W -f ${Package} ${db:Status-Status}\n`:
		for name, status := range h.Packages {
			fmt.Fprintf(&b, "%s %s\n", name, status)
		}
	case line == "uname -n":
		fmt.Fprintln(&b, h.hostname())
	case line == "ctr -n k8s.io images ls":
		if err := h.ctr(argv); err != nil {
			return nil, err
		}
		fmt.Fprintln(&b, "REF TYPE DIGEST SIZE PLATFORMS LABELS")
		for ref, digest := range h.Images {
			fmt.Fprintf(&b, "%s application/vnd.oci.image.manifest.v1+json %s 1.0 MiB linux/amd64 -\n", ref, digest)
		}
	case line == "ctr -n k8s.io containers ls":
		b.WriteString(h.containers())
	case strings.HasPrefix(line, "systemctl show --property ActiveState --value "):
		unit := argv[len(argv)-1]
		if path.Ext(unit) == "" {
			unit += ".service"
		}
		state := "inactive"
		if u := h.Units[unit]; u != nil && u.Active || h.runsStep(unit) {
			state = "active"
		}
		fmt.Fprintln(&b, state)
	case strings.HasPrefix(line, "systemctl show --property ActiveState,UnitFileState,LoadState,NRestarts,StateChangeTimestampMonotonic "):
		b.WriteString(h.unitStates(argv[4:]))
	case line == "systemctl show --property NRestarts --value kubelet.service":
		fmt.Fprintln(&b, h.restarts())
	case strings.HasPrefix(line, "systemctl show --property LoadState --value "):
		state := "loaded"
		if _, ok := h.exists(argv[len(argv)-1]); !ok {
			state = "not-found"
		}
		fmt.Fprintln(&b, state)
	case line == "systemctl list-units --plain --no-legend --no-pager --type service --state active,activating,deactivating,reloading ha-install-*.service":
		for id := range h.steps {
			fmt.Fprintf(&b, "ha-install-%s.service loaded active running ha-install %s\n", id, id)
		}
	case strings.HasPrefix(line, "ip -oneline address show to "):
		b.WriteString(h.podLinks(argv[len(argv)-1]))
		if ip := argv[len(argv)-1]; ip == h.address || ip == h.ipv6 || slices.Contains(h.vips(), ip) {
			fmt.Fprintf(&b, "2: eth0    inet %s/24 brd 198.51.100.255 scope global eth0\n", ip)
		}
	case strings.HasPrefix(line, "ip -oneline route get "):
		fmt.Fprintf(&b, "%s from :: dev eth0 proto kernel src %s metric 256\n", argv[len(argv)-1], h.address)
	case strings.HasPrefix(line, "ss --no-header --tcp --numeric --processes state established src "):
		b.WriteString(h.Connections)
	case argv[0] == "perl" && h.w.script[argv[2]] != nil:
		return h.w.script[argv[2]](h, argv[3:])
	case argv[0] == "perl" && len(argv) == 5:
		return h.askHAProxy(argv)
	case argv[0] == "perl" && len(argv) == 7:
		return h.hear(argv)
	case line == "date +clock_end=%s.%N":
		fmt.Fprintf(&b, "clock_end=%.9f\n", float64(time.Now().Add(h.Clock).UnixNano())/1e9)
	case argv[0] == "awk" && strings.HasPrefix(argv[1], `BEGIN { RS = "."; `):
		return h.tokenHeaders(argv[2:]), nil
	case argv[0] == templates.BackupProgram && argv[1] == "help":
		if strings.Contains(string(h.Files[argv[0]].Content), "an older release") {
			return nil, h.failure(argv, 64, "unknown command")
		}
	case argv[0] == "find" && argv[1] == stepsDir:
		return h.findSteps(argv)
	default:
		return nil, h.unknown(argv)
	}
	return []byte(b.String()), nil
}

// runsStep reports whether the unit belongs to a running step.
func (h *Host) runsStep(unit string) bool {
	id, ok := strings.CutPrefix(strings.TrimSuffix(unit, ".service"), "ha-install-")
	return ok && h.steps[id] != nil
}

// findSteps is find -name on the directory of steps.
func (h *Host) findSteps(argv []string) ([]byte, error) {
	pattern := argv[slices.Index(argv, "-name")+1]
	var names []string
	for _, p := range h.under(stepsDir) {
		name, _, _ := strings.Cut(strings.TrimPrefix(p, stepsDir+"/"), "/")
		if ok, err := path.Match(pattern, name); err == nil && ok && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(h.under(stepsDir)) == 0 {
		return nil, h.failure(argv, 1, "No such file or directory")
	}
	return []byte(strings.Join(names, "\n")), nil
}
