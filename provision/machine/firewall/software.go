package firewall

// SoftwarePort is the TCP port on which hosts pass software to each other during a run. A cluster
// works without it, so only a managed firewall gets a rule for it.
const SoftwarePort = 2390
