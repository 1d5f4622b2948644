package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates"
)

const (
	// containerFile shows that the host has no clock of its own.
	containerFile = "/run/systemd/container"
	// unattendedProgram reboots a Debian or Ubuntu host after an update, if its owner has turned that on.
	unattendedProgram = "/usr/bin/unattended-upgrade"
	// rebootHourFile sorts after the package's own 50unattended-upgrades, and so overrides it.
	rebootHourFile  = "/etc/apt/apt.conf.d/90ha-install-reboot"
	firstRebootHour = 2

	packagedUnits, ownUnits = "/usr/lib/systemd/system/", "/etc/systemd/system/"
)

var (
	// timeServices are those that need no configuration, the preferred one first.
	timeServices = []string{"chronyd.service", "chrony.service", "systemd-timesyncd.service"}
	// otherTimeServices also keep a clock. Two services would pull it apart.
	otherTimeServices = []string{"ntpsec.service", "ntpd.service", "ntp.service", "openntpd.service", "ntpd-rs.service",
		"timemaster.service", "phc2sys.service"}
	// timeServiceSigns exist while one of timeServices runs. They spare most hosts any command.
	timeServiceSigns = []string{"/run/systemd/timesync", "/run/chrony/chronyd.pid"}
)

// clock is what the survey sees of a host's time service, and of its automatic reboots.
type clock struct {
	startable  []string // the time services to choose from; none if the host needs none
	mayReboot  bool
	rebootHour string // the sum of rebootHourFile
}

func clockPaths() []string {
	paths := append([]string{containerFile, unattendedProgram, rebootHourFile}, timeServiceSigns...)
	for _, unit := range timeServices {
		paths = append(paths, packagedUnits+unit, ownUnits+unit)
	}
	return paths
}

func clockOf(is gatekeeper.Host) clock {
	found := clock{mayReboot: is.Has(unattendedProgram), rebootHour: is.Seen[rebootHourFile].Sum}
	if is.Has(containerFile) || slices.ContainsFunc(timeServiceSigns, is.Has) {
		return found
	}
	for _, unit := range timeServices {
		if is.Has(packagedUnits+unit) && !is.Has(ownUnits+unit) { // otherwise its owner has masked or replaced it
			found.startable = append(found.startable, unit)
		}
	}
	return found
}

// Clocks starts a time service on each host that runs none, and gives each master and balancer its own hour for
// automatic reboots. It has steps only for the hosts on which the survey has found something to do.
func Clocks(k *Kit) phase.List {
	var untimed, unspaced []inventory.Host
	for _, ih := range k.Remaining(k.Cluster.Spec.Hosts) {
		facts := k.Facts[ih.Name]
		if facts.Adopted { // it keeps its owner's settings
			continue
		}
		found := facts.traits.clock
		if len(found.startable) > 0 {
			untimed = append(untimed, ih)
		}
		if ih.Role != inventory.RoleWorker && found.mayReboot && found.rebootHour != hostfiles.Sum(rebootHour(k.Cluster, ih)) {
			unspaced = append(unspaced, ih)
		}
	}
	return phase.List{}.AppendNonEmpty(k.InParallel(untimed, startTimeService)).AppendNonEmpty(k.InParallel(unspaced, setRebootHour))
}

func startTimeService(k *Kit, ih inventory.Host) phase.Phase {
	h, startable := k.On(ih.Name), k.Facts[ih.Name].traits.clock.startable
	return phase.Over(phase.Phase{Name: "time-service", Host: ih.Name}, phase.Items[string]{
		Due: func(ctx context.Context) ([]string, error) {
			names := slices.Concat(timeServices, otherTimeServices)
			units, err := system.ReadUnits(ctx, h, names...)
			if err != nil || slices.ContainsFunc(units, func(u system.Unit) bool { return u.Active }) {
				return nil, err
			}
			for i, name := range names {
				if slices.Contains(startable, name) && !units[i].Missing { // a package may have removed it since the survey
					return []string{name}, nil
				}
			}
			return nil, nil
		},
		Do: func(ctx context.Context, due []string) error {
			return system.RunAll(ctx, h, append([]string{"systemctl", "enable", "--now"}, due...))
		},
		Explain: func(unit string) phase.Change {
			return phase.Change{Kind: phase.ChangeStart, Name: unit, Text: "no time service runs on this host"}
		},
	})
}

// rebootHour counts the masters, and then the balancers. The file does not turn automatic reboots on.
func rebootHour(c *inventory.Cluster, ih inventory.Host) host.File {
	hosts := slices.Concat(c.ControlPlanes(), inventory.DedicatedBalancers(c.Spec.Hosts))
	place := slices.IndexFunc(hosts, func(other inventory.Host) bool { return other.Name == ih.Name })
	content := fmt.Appendf(nil, "%s: if automatic reboots are on, each master and balancer has its own hour.\n"+
		"Unattended-Upgrade::Automatic-Reboot-Time \"%02d:00\";\n", templates.Header, (firstRebootHour+place)%24)
	return host.File{Path: rebootHourFile, Mode: 0o644, Content: content}
}

func setRebootHour(k *Kit, ih inventory.Host) phase.Phase {
	h, files := k.On(ih.Name), []host.File{rebootHour(k.Cluster, ih)}
	return phase.Phase{
		Name: "reboot-hour", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			differing, err := hostfiles.Differing(ctx, h, files)
			return len(differing) == 0, err
		},
		Do: func(ctx context.Context) error {
			_, err := host.UploadAll(ctx, h, files)
			return err
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) { return ExplainFiles(ctx, k, h, files) },
	}
}
