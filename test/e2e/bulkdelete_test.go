//go:build e2e

package e2e

import (
	"context"
	"net/http"
	"regexp"
	"sync"
	"time"
)

var probeRun = regexp.MustCompile(`ha-install\.io/probe=(\w+)`)

// bulkDelete is a probe's transport. When the probe has read its writes back and begins to delete them, it
// first deletes them in etcd with one request. Through the API that takes a fifth of the time that the probe ran.
// The probe deletes whatever is left, such as in a cluster whose masters have no etcdctl.
type bulkDelete struct {
	next http.RoundTripper
	once sync.Once
}

func inBulk(next http.RoundTripper) http.RoundTripper { return &bulkDelete{next: next} }

func (b *bulkDelete) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodDelete {
		if run := probeRun.FindStringSubmatch(r.URL.Query().Get("labelSelector")); run != nil {
			b.once.Do(func() { deleteInEtcd(r.Context(), "/registry/configmaps/default/ha-probe-"+run[1]+"-") })
		}
	}
	return b.next.RoundTrip(r)
}

func deleteInEtcd(ctx context.Context, prefix string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, host := range masters {
		if _, err := theLab.Exec(ctx, host, etcdctlArgs("del", "--prefix", prefix)...); err == nil {
			return
		}
	}
}
