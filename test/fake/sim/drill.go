package sim

import (
	"strings"
	"time"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// failure is a fault that a drill injected. It ends when the host's lock is released or its
// time limit expires.
type failure struct {
	kind, process string
	units         []string // units that it stopped
	until         time.Time
	by            *lock
	dropped       bool // balancers have ended the sessions with its API server
}

const (
	failurePoll = 200 * time.Millisecond // how often its unit checks the lock holder
	leaseTime   = 15 * time.Second       // of the scheduler and the controller-manager
)

// HasFault reports whether a drill's fault is active on the host.
func (h *Host) HasFault() bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.failing != nil
}

// InjectFault injects a drill's fault. See drill.StartCommand for the arguments.
func (h *Host) InjectFault(args []string, limit time.Duration) error {
	if h.failing != nil {
		return h.failure(args, 1, "an earlier injection is not undone")
	}
	f := &failure{kind: args[0], until: time.Now().Add(limit), by: h.holder}
	if f.kind == "component" {
		f.process = args[1]
	}
	h.failing = f
	if f.kind == "master" || f.process == "etcd" {
		h.unheard = true
	}
	if f.kind == "partition" {
		h.isolated, h.isolatedUntil = time.Now(), f.until
	}
	if f.kind == "master" || f.kind == "balancer" {
		for _, unit := range []string{"keepalived.service", "haproxy.service"} {
			if h.active(unit) {
				f.units = append(f.units, unit)
				h.halt(unit)
			}
		}
	}
	h.closeTunnels()
	h.w.going.Go(func() { h.hold(f) })
	return nil
}

// hold simulates the systemd unit that maintains the fault.
func (h *Host) hold(f *failure) {
	for began := time.Now(); ; {
		<-time.After(failurePoll)
		h.w.mu.Lock()
		over := h.failing != f || h.w.ended
		if !over && time.Since(began) > leaseTime {
			h.loseLeases(f)
		}
		if !over && !f.dropped && !h.apiUp() {
			f.dropped = true
			h.closeTunnels()
		}
		if !over && (h.holder != f.by || f.by == nil || time.Now().After(f.until)) {
			h.mend()
			over = true
		}
		h.w.mu.Unlock()
		if over {
			return
		}
	}
}

// EndFault ends a drill's fault and reports whether there was one.
func (h *Host) EndFault() bool {
	was := h.failing != nil
	h.mend()
	return was
}

func (h *Host) mend() {
	f := h.failing
	if f == nil {
		return
	}
	h.failing = nil
	if f.kind == "partition" {
		h.isolatedUntil = time.Now()
	}
	for _, unit := range f.units {
		_ = h.start(nil, unit) // it ran before
	}
}

// hit reports whether a fault keeps a component from running.
func (h *Host) hit(component string) bool {
	f := h.failing
	if h.waitsForImage(component) {
		return true
	}
	return h.crashes(component) || f != nil && (f.kind == "master" || f.process != "" && strings.HasPrefix(component, f.process) || component == "kubelet" && f.kind == "component")
}

// loseLeases moves the leases of the affected components to another master.
func (h *Host) loseLeases(f *failure) {
	for _, component := range []string{"kube-scheduler", "kube-controller-manager"} {
		lease := h.w.API.Get("leases", "kube-system", component)
		if !h.hit(component) && f.kind != "partition" || lease == nil {
			continue
		}
		spec := lease["spec"].(kubeapi.Object)
		if holder, _ := spec["holderIdentity"].(string); !strings.HasPrefix(holder, h.hostname()+"_") {
			continue
		}
		for _, other := range h.w.sorted() {
			if other != h && other.apiUp() {
				spec["holderIdentity"] = other.hostname() + "_y"
				h.w.API.Set("leases", "kube-system", component, lease)
				break
			}
		}
	}
}
