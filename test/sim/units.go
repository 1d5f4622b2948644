package sim

import "strings"

// unitStates answers systemctl show for services, which are named without their suffix.
func (h *Host) unitStates(names []string) string {
	var blocks []string
	for _, name := range names {
		active, file := "inactive", "disabled"
		u := h.Units[name+".service"]
		if u != nil && u.Active {
			active = "active"
		}
		if _, known := h.exists(name + ".service"); !known {
			file = ""
		} else if u != nil && u.Enabled {
			file = "enabled"
		}
		blocks = append(blocks, "ActiveState="+active+"\nUnitFileState="+file+"\n")
	}
	return strings.Join(blocks, "\n")
}
