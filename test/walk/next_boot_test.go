package walk

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/fake/sim"
)

const aptInhibits = "APT 0 root 811 apt-get shutdown APT is installing or removing packages block\n"

func TestWhatStandsInTheWayOfABoot(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"swap is off, but in fstab", threeMasters, func(_ *testing.T, o *Operator) {
			o.World.Host("w-1").Put("/etc/fstab", 0o644, "/swap.img none swap sw 0 0\n")
			o.says("status", o.warnings(), "w-1: swap comes on at the next boot (/swap.img in /etc/fstab)", "as root: systemctl mask swap.target")
			o.refuses("reboot INVENTORY w-1", o.Current(), "the kubelet would not start")
			o.World.Host("w-1").Put("/etc/fstab", 0o644, "#/swap.img none swap sw 0 0\n")
			o.must("reboot INVENTORY w-1")
		}},
		{"apt blocks a reboot, but no shutdown", threeMasters, func(t *testing.T, o *Operator) {
			h := o.World.Host("w-1")
			h.Put(sim.InhibitorFile, 0o644, aptInhibits)
			if err := o.Run("ha-install reboot INVENTORY w-1", o.Current(), Kill{}); !strings.Contains(fmt.Sprint(err), "APT is installing") || h.Boots() != 0 {
				t.Fatalf("after %d boots: %v", h.Boots(), err)
			}
			o.must("shutdown INVENTORY")
			o.powerReturns(nil)
			o.must("start INVENTORY")
		}},
	})
}
