package timing

import "time"

// usualHosts is how many hosts the timeouts are made for. More hosts share the operator's
// machine, its SSH agent, a bastion, and often their hypervisors.
const usualHosts = 20

// Scale is the factor for the timeout of something that all hosts do at once.
func Scale(hosts int) float64 { return max(1, float64(hosts)/usualHosts) }

// ForHosts is d times Scale.
func ForHosts(d time.Duration, hosts int) time.Duration {
	return time.Duration(float64(d) * Scale(hosts))
}
