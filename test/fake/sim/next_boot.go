package sim

import (
	"fmt"
	"strings"
)

// NextBoot answers hostfacts/next_boot_facts.sh. Only fstab is simulated.
func (h *Host) NextBoot([]string) ([]byte, error) { return h.swapAtBoot(), nil }

func (h *Host) swapAtBoot() (out []byte) {
	for line := range strings.Lines(string(h.Files["/etc/fstab"].Content)) {
		if f := strings.Fields(line); len(f) > 2 && f[2] == "swap" && line[0] != '#' {
			out = fmt.Appendf(out, "swap_at_boot=%s in /etc/fstab\n", f[0])
		}
	}
	return out
}

// InhibitorFile has the lines of systemd-inhibit for the programs that block a shutdown.
const InhibitorFile = "/run/systemd/inhibit/1"

// Inhibitors answers reboot/list_inhibitors.sh.
func (h *Host) Inhibitors([]string) ([]byte, error) { return h.Files[InhibitorFile].Content, nil }
