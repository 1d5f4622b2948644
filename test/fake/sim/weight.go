package sim

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// Pace is how fast the masters move their data, in bytes per second. The zero Pace takes no time.
type Pace struct {
	Link int64 // between masters
	Disk int64
}

// Weigh gives every member a database of size bytes, of which inUse cannot be freed. It takes that much disk.
// From then on a learner fetches it at the link's pace. etcd's start, the API server's start, a hash, a
// snapshot and a defragmentation each go through it at the disk's pace. The kubelet kills what outlasts its probes.
// Work that is under way ends.
func (w *World) Weigh(size, inUse int64, pace Pace) {
	w.Bloat(size, inUse, inUse, max(plainQuota, size+size/4))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.etcd.space.pace = pace
	for _, h := range w.hosts {
		h.work = work{}
	}
	for _, m := range w.etcd.members {
		if h := w.at(m); h != nil {
			h.Filled += int(size >> 10)
		}
	}
}

// DatabaseSize is the size of the largest database, for the fakes of scripts, which hold the world's lock.
func (h *Host) DatabaseSize() int64 {
	size := int64(plainSize)
	for _, d := range h.w.etcd.space.dbs {
		size = max(size, d.size)
	}
	return size
}

// DiskTime is how long the host's disk needs for so many bytes. The caller holds the world's lock.
func (h *Host) DiskTime(bytes int64) time.Duration { return timeFor(bytes, h.w.etcd.space.pace.Disk) }

// LinkTime is DiskTime for the link to another master.
func (h *Host) LinkTime(bytes int64) time.Duration { return timeFor(bytes, h.w.etcd.space.pace.Link) }

// Fetches counts how often the host's etcd has begun to fetch a database with weight.
func (h *Host) Fetches() int {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.work.fetches
}

func timeFor(bytes, rate int64) time.Duration {
	if rate == 0 {
		return 0
	}
	return time.Duration(float64(bytes) / float64(rate) * float64(time.Second))
}

// readTime is how long the host needs to read its whole database.
func (h *Host) readTime() time.Duration {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.DiskTime(h.DatabaseSize())
}

func spend(ctx context.Context, d time.Duration) error {
	if d == 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// work is what a master does with a database that has weight. A State does not keep it.
type work struct {
	fetch, load, caches, defragment job
	lacksSnapshot                   bool
	fetches                         int
}

// job goes through some bytes at a steady rate. The zero job is over.
type job struct {
	from       time.Time
	size, rate int64
	stallsAt   int64
	killedAt   time.Duration // by the kubelet, after which it begins again
}

func (h *Host) job(from time.Time, size, rate int64, killedAt time.Duration) job {
	return job{from: from, size: size, rate: rate, stallsAt: h.StallsAt, killedAt: killedAt}
}

func (j job) takes() time.Duration { return timeFor(j.size, j.rate) }

func (j job) endless() bool { return j.takes() > j.killedAt || j.stallsAt > 0 && j.stallsAt < j.size }

// end returns when the job is over, or now if that is past.
func (j job) end() time.Time {
	if j.endless() {
		return j.from.Add(math.MaxInt64 / 4)
	}
	return slices.MaxFunc([]time.Time{time.Now(), j.from.Add(j.takes())}, time.Time.Compare)
}

func (j job) pending() bool { return j.rate > 0 && j.end().After(time.Now()) }

func (j job) done() int64 {
	if !j.pending() {
		return j.size
	}
	done := int64((max(time.Since(j.from), 0) % j.killedAt).Seconds() * float64(j.rate))
	if j.stallsAt > 0 {
		return min(done, j.stallsAt)
	}
	return done
}

func (h *Host) etcdBusy() bool { return h.work.fetch.pending() || h.work.load.pending() }

// probes returns how long the kubelet lets a component start, and how long it lets it be silent afterwards.
func (h *Host) probes(component string) (startup, liveness time.Duration) {
	const period = 10 * time.Second
	var pod corev1.Pod
	if yaml.Unmarshal(h.Files[manifestsDir+component+".yaml"].Content, &pod) != nil || len(pod.Spec.Containers) == 0 {
		return math.MaxInt64, math.MaxInt64
	}
	limit := func(p *corev1.Probe) time.Duration {
		if p == nil {
			return math.MaxInt64
		}
		return time.Duration(p.FailureThreshold) * period
	}
	return limit(pod.Spec.Containers[0].StartupProbe), limit(pod.Spec.Containers[0].LivenessProbe)
}

// openDatabase begins the work of an etcd that starts. A fetch that was interrupted begins again.
func (h *Host) openDatabase() {
	pace, size := h.w.etcd.space.pace, h.DatabaseSize()
	if pace == (Pace{}) || h.etcdHas == "" {
		return
	}
	startup, _ := h.probes("etcd")
	if h.work.lacksSnapshot {
		h.Filled += int(size >> 10)
	}
	if h.work.lacksSnapshot || h.work.fetch.pending() {
		h.work.fetch = h.job(time.Now(), size, pace.Link, startup)
		h.work.lacksSnapshot = false
		h.work.fetches++
	}
	h.work.load = h.job(h.work.fetch.end(), size, pace.Disk, startup)
}

// fillCaches begins the work of an API server that starts, once its etcd has loaded.
func (h *Host) fillCaches() {
	if pace := h.w.etcd.space.pace; pace != (Pace{}) {
		startup, _ := h.probes("kube-apiserver")
		h.work.caches = h.job(h.work.load.end(), h.DatabaseSize(), pace.Disk, startup)
	}
}

// rewrite takes the time of a defragmentation.
func (h *Host) rewrite(ctx context.Context) error {
	h.w.mu.Lock()
	m, pace := h.serving(), h.w.etcd.space.pace
	if m == nil || pace == (Pace{}) {
		h.w.mu.Unlock()
		return nil
	}
	_, liveness := h.probes("etcd")
	j := h.job(time.Now(), h.w.etcd.space.of(m.id).inUse, pace.Disk, liveness)
	h.work.defragment = j
	h.w.mu.Unlock()
	if err := spend(ctx, min(time.Until(j.end()), liveness)); err != nil {
		return err
	}
	if j.endless() {
		return rpctypes.ErrGRPCStopped
	}
	return nil
}

// Preload answers session/preload.sh. The simulator has no page cache, and no file for the database.
func (h *Host) Preload(args []string) ([]byte, error) {
	if args[0] != memberDir+"/snap/db" || h.data() == "" {
		return nil, h.failure(append([]string{"cat"}, args...), 1, "No such file or directory")
	}
	return nil, nil
}

// Load answers gate/load.sh.
func (h *Host) Load([]string) (out []byte, _ error) {
	const idle = 32 << 20
	if !h.etcdProcess() {
		return nil, nil
	}
	work, size := h.work, h.DatabaseSize()
	if work.fetch.pending() {
		size = plainSize
		out = fmt.Appendln(out, "etcd file", work.fetch.done(), "tmp1234")
	}
	if work.defragment.pending() {
		out = fmt.Appendln(out, "etcd file", work.defragment.done(), "db.tmp.1234")
	}
	out = fmt.Appendf(out, "etcd memory %d\netcd mapped %[2]d\netcd read %[2]d\netcd file %d db\n", idle, max(work.load.done(), plainSize), size)
	if h.container("kube-apiserver") != nil && !h.etcdBusy() {
		out = fmt.Appendf(out, "kube-apiserver memory %d\nkube-apiserver mapped %[2]d\nkube-apiserver read %[2]d\n", idle+work.caches.done(), idle)
	}
	return out, nil
}
