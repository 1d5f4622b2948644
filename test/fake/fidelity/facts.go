package fidelity

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	_ "github.com/ha-install/ha-install/provision/check/defaults" // for its script
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// recorder keeps what scripts have answered.
type recorder struct {
	host.Host
	out []byte
}

func (r *recorder) Query(ctx context.Context, argv ...string) ([]byte, error) {
	out, err := r.Host.Query(ctx, argv...)
	if argv[0] == "sh" {
		r.out = append(r.out, out...)
	}
	return out, err
}

// facts names what a simulated host reports to preflight. It omits what a container cannot
// report: the firmware UUID, kernel modules and cgroup controllers.
var facts = strings.Fields(`addr boot_id cgroup_fs clock_begin clock_end cores disk hostname kernel mac machine
	machine_id memory_kb os resolv resolv_conf sysctl_net/ipv4/ip_forward systemd tool`)

// Facts returns the claims about what preflight reads from a bare host.
func Facts() []Claim {
	return []Claim{{"a host tells its facts, each under its name", []string{"sh ... ha-install-facts", "sh ... ha-install-fsync"}, func(ctx context.Context, s *Scene) string {
		r := &recorder{Host: s.Host}
		ih, _ := s.Cluster.HostByName(s.Host.Name())
		alone := *s.Cluster
		alone.Spec.Hosts = []inventory.Host{ih}
		probed := false
		preflight.Run(ctx, &alone, map[string]host.Reader{ih.Name: r}, preflight.Options{DiskProbe: func(ctx context.Context, _ string, cmd host.Command) ([]byte, error) {
			out, err := s.Host.Run(ctx, cmd)
			probed = err == nil && strings.Contains(string(out), " bytes (")
			return out, err
		}})
		var told []string
		for line := range strings.Lines(string(r.out)) {
			name, _, _ := strings.Cut(strings.TrimSpace(line), "=")
			told = append(told, name)
		}
		var missing []string
		for _, name := range facts {
			if !slices.Contains(told, name) {
				missing = append(missing, name)
			}
		}
		if !probed && ih.Role == inventory.RoleControlPlane {
			missing = append(missing, "the latency of its disk")
		}
		return strings.Join(missing, " ")
	}, ""}, nodeLoad()}
}

func nodeLoad() Claim {
	return Claim{"a host tells its load", []string{"sh ... ha-install-load"}, func(ctx context.Context, s *Scene) string {
		out, err := s.Host.Query(ctx, "sh", "-c", shell.Text("defaults/load.sh"), "ha-install-load")
		if err != nil || !eightNumbers.Match(out) {
			return fmt.Sprintf("%q, %v", out, err)
		}
		return ""
	}, ""}
}

var eightNumbers = regexp.MustCompile(`^([1-9]\d* ){5}\d+ \d+ \d+\n$`)
