package probe

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// removers is the number of parallel delete requests. An API server deletes a
	// collection serially (--delete-collection-workers), and each delete waits for a
	// quorum's disks. Parallel requests share that wait.
	removers = 8
	// removePage is the number of objects per request. It is large because each
	// request scans all objects. A request that exceeds removeCall still deletes some.
	removePage = 500
	removeCall = 30 * time.Second
)

// partLabel says which of the removers takes an object.
const partLabel = "ha-install.io/probe-part"

// remove deletes what the probe has written, asking again after failures. The
// error has the command that removes what is left.
func (p *Probe) remove(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	patience := p.config.RemovePatience
	stalled := time.AfterFunc(patience, func() { cancel(fmt.Errorf("no object was deleted for %s", patience)) })
	defer stalled.Stop()
	var parts errgroup.Group
	for part := range removers {
		parts.Go(func() error {
			return p.removePart(ctx, part, func() { stalled.Reset(patience) })
		})
	}
	if err := parts.Wait(); err != nil {
		return fmt.Errorf("%w; run: kubectl --namespace %s delete configmaps --selector %s=%s", err, p.config.Namespace, runLabel, p.run)
	}
	return nil
}

// removePart deletes one part page by page, and calls progress whenever it shrinks.
func (p *Probe) removePart(ctx context.Context, part int, progress func()) error {
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	var last error
	for before := ""; ; {
		first, err := p.removeSome(ctx, part)
		if err == nil && first == "" {
			return nil
		}
		if first != "" && first != before { // objects are deleted in name order
			progress()
			before = first
		}
		switch {
		case err == nil && ctx.Err() == nil:
			continue
		case err != nil && (ctx.Err() == nil || last == nil): // prefer an earlier error to the deadline's
			last = err
		}
		select {
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), last)
		case <-tick.C:
		}
	}
}

// removeSome deletes one page of a part and returns the first remaining object. It does so
// even after a failure, because an interrupted request may have deleted some.
func (p *Probe) removeSome(ctx context.Context, part int) (first string, err error) {
	maps, mine := p.client.CoreV1().ConfigMaps(p.config.Namespace), runLabel+"="+p.run+","+partLabel+"="+strconv.Itoa(part)
	call, cancel := timing.WithTimeout(ctx, removeCall, timing.RequestTrips)
	failed := maps.DeleteCollection(call, metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: mine, Limit: removePage})
	cancel()
	// Without a resourceVersion, this is a quorum read.
	call, cancel = timing.WithTimeout(ctx, readTimeout, timing.RequestTrips)
	defer cancel()
	rest, err := maps.List(call, metav1.ListOptions{LabelSelector: mine, Limit: 1})
	switch {
	case err != nil:
		return "", errors.Join(failed, err)
	case len(rest.Items) == 0:
		return "", nil
	}
	return rest.Items[0].Name, failed
}
