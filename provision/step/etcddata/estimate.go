package etcddata

import (
	"fmt"
	"time"
)

// What a rebuild takes on a modest master, for a plan's estimate. The rates are bytes of the database per second.
const (
	restartTime = 30 * time.Second // to stop the control plane, and to start it on an empty database
	startRate   = 50 << 20         // etcd loads and hashes it, and the API server fills its caches
	prepareRate = 60 << 20         // it is saved or verified, and unpacked
)

// Outage estimates how long no API server runs while a snapshot of that size is restored, such as "about 2 minutes".
// alreadyDown adds the work that otherwise precedes the outage, but no transfer.
func Outage(size int64, alreadyDown bool) string {
	d := restartTime + time.Duration(size/startRate)*time.Second
	if alreadyDown {
		d += time.Duration(size/prepareRate) * time.Second
	}
	if d < 90*time.Second {
		return fmt.Sprintf("about %.0f seconds", d.Round(10*time.Second).Seconds())
	}
	return fmt.Sprintf("about %.0f minutes", d.Round(time.Minute).Minutes())
}
