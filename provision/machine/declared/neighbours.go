package declared

import (
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/templates"
)

// The files by which a host's other daemons leave ours alone.
const (
	needrestartNode     = "/etc/needrestart/conf.d/ha-install-node.conf"
	needrestartBalancer = "/etc/needrestart/conf.d/ha-install-balancer.conf"
	// logindDelay has the name of a file that unattended-upgrades has in /usr/lib, and so hides it.
	logindDelay = "/etc/systemd/logind.conf.d/unattended-upgrades-logind-maxdelay.conf"
)

// neighbourPaths depend on the distribution, which a look does not know yet.
var neighbourPaths = []string{needrestartNode, needrestartBalancer, logindDelay}

// needrestart returns a file that spares some units, and our steps and timers. On Ubuntu, needrestart restarts
// every service whose library was updated, unasked, and on all hosts in the same hour. Elsewhere it only lists them.
func (h Host) needrestart(path, units string) []templates.File {
	if !strings.HasPrefix(h.Release.Name, "ubuntu") {
		return nil
	}
	content := templates.Header + `: these restart at a planned reboot, one host at a time.
$nrconf{override_rc}{qr(^(` + units + `)\.service$)} = 0;
$nrconf{override_rc}{qr(^ha-?install[-.])} = 0;
`
	return []templates.File{{Path: path, Mode: 0o644, Content: []byte(content)}}
}

// packagedDelay is the limit that unattended-upgrades gives logind. Its file sorts after the one in which a kubelet
// raises the limit. A kubelet that does not get its whole period turns graceful shutdown off.
const packagedDelay = 30 * time.Second

func (h Host) logind() []templates.File {
	if h.Release.Family == nil || h.Release.Format != distribution.Deb || shutdownPeriod(h.Cluster.For(h.Host)) <= packagedDelay {
		return nil
	}
	content := templates.Header + ": without the limit of unattended-upgrades, the kubelet can set its shutdownGracePeriod.\n"
	return []templates.File{{Path: logindDelay, Mode: 0o644, Content: []byte(content)}}
}

// shutdownPeriod returns how long the inventory lets a kubelet delay a shutdown, or 0 for the default.
func shutdownPeriod(c *inventory.Cluster) (period time.Duration) {
	own := c.Spec.Kubeadm.KubeletConfiguration
	byPriority, _ := own["shutdownGracePeriodByPodPriority"].([]any)
	for _, entry := range byPriority {
		fields, _ := entry.(map[string]any)
		seconds, _ := time.ParseDuration(fmt.Sprint(fields["shutdownGracePeriodSeconds"], "s")) // validate reports a wrong value
		period += seconds
	}
	whole, _ := time.ParseDuration(fmt.Sprint(own["shutdownGracePeriod"])) // likewise
	return max(period, whole)
}
