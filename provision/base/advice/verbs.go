package advice

// Reboot reboots the named hosts, or all.
func Reboot(hosts ...string) Command { return New("ha-install reboot INVENTORY %s", hosts...) }

// Replace rebuilds masters on their own hosts.
func Replace(hosts ...string) Command { return New("ha-install replace INVENTORY %s", hosts...) }

// MigrateEndpoint is the first or the second run of a change of the endpoint.
func MigrateEndpoint(finish bool) Command {
	if finish {
		return New("ha-install migrate endpoint --finish INVENTORY")
	}
	return New("ha-install migrate endpoint INVENTORY")
}

// Resume finishes an interrupted restore of the backup from, or a recovery.
func Resume(verb, from string) Command {
	if verb == "recover" {
		return New("ha-install recover INVENTORY")
	}
	return New("ha-install restore INVENTORY --from %s", from)
}
