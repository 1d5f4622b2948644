package settings

import (
	"strconv"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"
)

// leastQuota is less than the objects of kubeadm init need, in bytes.
const leastQuota = 1 << 20

func etcdFlags(c *component) {
	c.oneOf("auto-compaction-mode", "periodic", "revision")
	c.oneOf("tls-min-version", "TLS1.2", "TLS1.3")
	c.oneOf("tls-max-version", "TLS1.2", "TLS1.3")
	if keep := c.value("auto-compaction-retention"); keep != "" && !parses(strconv.Atoi)(keep) && !parses(time.ParseDuration)(keep) {
		c.refuse("auto-compaction-retention", "etcd cannot parse the value of auto-compaction-retention", "want a number, or a duration such as 24h")
	}
	switch suites, err := tlsutil.GetCipherSuites(c.list("cipher-suites")); {
	case err != nil:
		c.refuse("cipher-suites", err.Error(), cipherHint)
	case len(suites) > 0 && c.value("tls-min-version") == "TLS1.3":
		c.refuse("cipher-suites", "etcd does not start with cipher-suites when only TLS 1.3 is on", "remove it")
	default:
		c.servesHTTP2("cipher-suites")
	}
	if election := c.number("election-timeout", 1000); election < 5*c.number("heartbeat-interval", 100) || election > 50000 {
		flag := "election-timeout"
		if !c.has(flag) {
			flag = "heartbeat-interval"
		}
		c.refuse(flag, "etcd does not start with these election times", "want election-timeout (default 1000) from 5 times heartbeat-interval (100) to 50000")
	}
	if _, known := c.flags["experimental-initial-corrupt-check"]; known { // only 3.6: kubeadm sets these for 3.5, and 3.7 lacks them
		if flag := "experimental-initial-corrupt-check"; c.has(flag) && !c.has("feature-gates") {
			c.refuse(flag, "etcd does not start with it beside kubeadm's feature gate InitialCorruptCheck", "remove it: the check is on")
		}
		if flag := "experimental-watch-progress-notify-interval"; c.has(flag) {
			c.refuse(flag, "etcd does not start with it beside its successor, which kubeadm sets", "write watch-progress-notify-interval")
		}
	}
	if quota := c.number("quota-backend-bytes", 0); quota > 0 && quota < leastQuota {
		c.refuse("quota-backend-bytes", "an empty cluster is larger than this quota, so etcd would refuse every write",
			"write the number of bytes, such as 8589934592 for 8 GiB")
	}
	if dir := c.value("wal-dir"); dir != "" {
		if _, ok := c.volumeOf(dir); !ok {
			c.refuse("wal-dir", "the directory is not on a volume, so etcd would lose its log with its container", "remove it")
		}
	}
}
