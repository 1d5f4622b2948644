package declared

import (
	"cmp"
	"context"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// kernelScript prints the switches that are off, and the lines that set them at a boot.
var kernelScript = shell.Script(scripts, "declared/kernel.sh", nil)

const forwardsIPv4, forwardsIPv6 = "net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding"

// kernel is the state of a host's switches.
type kernel struct {
	off       []string
	offAtBoot map[string]string // the file that turns it off after ours, by switch
}

func readKernel(ctx context.Context, h host.Reader, switches []string) (kernel, error) {
	if len(switches) == 0 {
		return kernel{}, nil
	}
	argv := []string{"sh", "-c", kernelScript, "ha-install-kernel"}
	for _, key := range switches {
		argv = append(argv, strings.ReplaceAll(key, ".", "/"))
	}
	out, err := h.Query(ctx, argv...)
	return parseKernel(string(out)), err
}

func parseKernel(out string) kernel {
	k := kernel{offAtBoot: map[string]string{}}
	name := func(key string) string {
		return strings.Replace(strings.ReplaceAll(strings.Trim(key, "- \t\n"), "/", "."), "net.ipv4.conf.all.forwarding", forwardsIPv4, 1)
	}
	for line := range strings.Lines(out) {
		file, setting, _ := strings.Cut(line, ":")
		key, value, _ := strings.Cut(setting, "=")
		switch off, is := strings.CutPrefix(line, "off "); {
		case is:
			k.off = append(k.off, name(off))
		case file > templates.SysctlPath && strings.HasPrefix(strings.TrimSpace(value), "0"):
			k.offAtBoot[name(key)] = file
		default: // the last line wins
			delete(k.offAtBoot, name(key))
		}
	}
	return k
}

// switchOn follows the loading of the boot's files, since another file may have had the last word.
func switchOn(ctx context.Context, h host.Host, switches []string) error {
	k, err := readKernel(ctx, h, switches)
	for _, key := range k.off {
		err = cmp.Or(err, system.RunAll(ctx, h, []string{"sysctl", "--write", key + "=1"}))
	}
	return err
}
