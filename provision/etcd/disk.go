package etcd

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/ha-install/ha-install/provision/base/oneshot"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// defaultMetricsURL is where kubeadm's etcd manifests serve metrics.
	defaultMetricsURL = "http://127.0.0.1:2381/metrics"
	fsyncMetric       = "etcd_disk_wal_fsync_duration_seconds"
	quotaMetric       = "etcd_server_quota_backend_bytes"
)

// metrics are a member's, by name.
type metrics map[string]*dto.MetricFamily

// readMetrics asks over the host's own connection.
func readMetrics(ctx context.Context, t Target) (metrics, error) {
	ctx, cancel := timing.WithTimeout(ctx, CallTimeout, timing.RequestTrips)
	defer cancel()
	url := t.MetricsURL
	if url == "" {
		url = defaultMetricsURL
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: etcd metrics: %w", t.Name, err)
	}
	tr := oneshot.Transport{Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := timing.WithTimeout(ctx, DialTimeout, timing.CallTrips)
		defer cancel()
		return t.Dial(ctx, network, addr)
	}}
	resp, err := tr.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%s: etcd metrics: %w", t.Name, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: etcd metrics: %s", t.Name, resp.Status)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("%s: etcd metrics: %w", t.Name, err)
	}
	return families, nil
}

// first returns nil if the metric is missing.
func (m metrics) first(name string) *dto.Metric {
	if all := m[name].GetMetric(); len(all) > 0 {
		return all[0]
	}
	return nil
}

// fsyncP99 is the 99th percentile of the member's WAL fsyncs since it started, or 0.
func (m metrics) fsyncP99() units.Seconds {
	return units.Seconds(quantile(m.first(fsyncMetric).GetHistogram(), 0.99))
}

// addQuota completes the status of an etcd before 3.6, which has its quota only among its metrics.
func (m metrics) addQuota(s *quorum.Status) {
	if s != nil && s.DBQuota == 0 {
		s.DBQuota = max(int64(m.first(quotaMetric).GetGauge().GetValue()), 0) // a negative one turns the quota off
	}
}

// quantile is the upper bound of the bucket that holds the q-th observation.
// What lies above the last finite bucket is given as that bucket's bound.
func quantile(h *dto.Histogram, q float64) time.Duration {
	rank := q * float64(h.GetSampleCount())
	var bound float64
	for _, b := range h.GetBucket() {
		if b.GetUpperBound() > 1e6 { // +Inf
			break
		}
		bound = b.GetUpperBound()
		if float64(b.GetCumulativeCount()) >= rank {
			break
		}
	}
	return time.Duration(bound * float64(time.Second))
}
