package sim

import "strings"

// reloadLinks has NetworkManager or udev read its files. A test gives a host their units.
func (h *Host) reloadLinks(argv []string) error {
	var unit, dir string
	switch line := strings.Join(argv, " "); {
	case line == "nmcli general reload conf":
		unit, dir = "NetworkManager.service", "/etc/NetworkManager/conf.d"
	case line == "udevadm control --reload":
		unit, dir = "systemd-udevd.service", "/etc/udev/rules.d"
	case strings.HasPrefix(line, "udevadm trigger "):
		return nil
	default:
		return h.unknown(argv)
	}
	if !h.active(unit) {
		return h.failure(argv, 1, unit+" is not running")
	}
	h.Units[unit].Runs = h.sums(dir)
	return nil
}
