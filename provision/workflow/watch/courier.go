package watch

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/alert"
	"github.com/ha-install/ha-install/provision/base/atomicfile"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/templates"
)

const (
	// retryAfter spares two rounds of three the wait for a receiver that hangs.
	retryAfter = Period * 5 / 2
	// failureMemory is how long a failed delivery shows after its last attempt. Another master may have made it since.
	failureMemory = 5 * time.Minute
)

// courier makes this master's deliveries.
type courier struct {
	Options
	tested   []string           // the digests of the receivers that this master has reached
	attempts map[string]attempt // the last one, by receiver
}

type attempt struct {
	at  time.Time
	err error
}

func newCourier(o Options) courier {
	if o.Send == nil {
		o.Send = alert.Send
	}
	c := courier{Options: o, attempts: map[string]attempt{}}
	data, _ := os.ReadFile(c.testedFile()) // without it, the tests are sent again
	_ = json.Unmarshal(data, &c.tested)    // likewise
	return c
}

func (c *courier) testedFile() string { return c.path(templates.AlertsTestedPath) }

func digest(to templates.AlertReceiver) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(strings.Join([]string{string(to.Format), to.URL, to.Proxy, to.CA}, "\n"))))
}

func (c *courier) isTested(to templates.AlertReceiver) bool {
	return slices.Contains(c.tested, digest(to))
}

func (c *courier) markTested(to templates.AlertReceiver) error {
	if c.isTested(to) {
		return nil
	}
	c.tested = append(c.tested, digest(to))
	data, _ := json.Marshal(c.tested) // strings cannot fail
	return atomicfile.Write(c.testedFile(), data)
}

// Test sends a test to each receiver that this master has not reached yet, so a new program or a new host sends none again.
func Test(ctx context.Context, o Options) error {
	c := newCourier(o)
	due := slices.DeleteFunc(slices.Clone(o.Receivers), c.isTested)
	failures := parallel.Map(due, func(to templates.AlertReceiver) error {
		return c.Send(ctx, to, alert.Test(o.Config.Cluster, o.Config.Host, time.Now()))
	})
	for i, to := range due {
		if failures[i] == nil {
			failures[i] = c.markTested(to)
		}
	}
	return errors.Join(failures...)
}

// names leaves out the heartbeat.
func (c *courier) names() (all []string) {
	for _, to := range c.Receivers {
		if !to.IsHeartbeat() {
			all = append(all, to.Name)
		}
	}
	return all
}

// parcel is one request that is due.
type parcel struct {
	to      templates.AlertReceiver
	message alert.Message
	news    []alert.Notice // those of its notices that the receiver lacks
}

// deliver reports whether all requests that it has made were accepted. Unless the master sends, it only makes up for its tests.
func (c *courier) deliver(ctx context.Context, l alert.Ledger, v alert.View, sends bool) bool {
	var due []parcel
	for _, to := range c.Receivers {
		if p, is := c.parcelFor(to, l, v, sends); is {
			due = append(due, p)
		}
	}
	failures := parallel.Map(due, func(p parcel) error { return c.Send(ctx, p.to, p.message) })
	for i, p := range due {
		before, err := c.attempts[p.to.Name].err, failures[i]
		c.attempts[p.to.Name] = attempt{v.At, err}
		if err == nil {
			l.MarkTold(p.to.Name, p.news)
			_ = c.markTested(p.to) // at worst, the next process sends a test
			c.tellOf(p)
		} else if before == nil || before.Error() != err.Error() {
			c.Tell("cannot deliver to " + err.Error())
		}
	}
	return errors.Join(failures...) == nil
}

func (c *courier) tellOf(p parcel) {
	for _, n := range p.news {
		verb := "has begun"
		if !n.Firing() {
			verb = "has ended"
		}
		c.Tell(fmt.Sprintf("told %s that this %s: %s", p.to.Name, verb, n.Text))
	}
}

func (c *courier) parcelFor(to templates.AlertReceiver, l alert.Ledger, v alert.View, sends bool) (_ parcel, due bool) {
	last := c.attempts[to.Name]
	if last.err != nil && v.At.Sub(last.at) < retryAfter {
		return parcel{}, false
	}
	p := parcel{to: to, message: alert.Message{Cluster: c.Config.Cluster, From: c.Config.Host, At: v.At}}
	repeats := last.err != nil || v.At.Sub(last.at) >= minutely
	switch {
	case !sends:
	case to.IsHeartbeat():
		due = repeats && c.isAllWell(l, v.At)
	case to.Format == inventory.AlertsAlertmanager && repeats: // it forgets its alerts when it restarts
		p.news = l.Due(to.Name)
		p.message.Notices = slices.Concat(p.news, slices.DeleteFunc(l.Firing(), func(n alert.Notice) bool {
			seen := slices.ContainsFunc(v.Faults, func(a alert.Alert) bool { return a.Key() == n.Key() })
			return !seen || slices.Contains(p.news, n)
		}))
	default:
		p.news = l.Due(to.Name)
		p.message.Notices = p.news
	}
	if due = due || len(p.message.Notices) > 0; !due && !c.isTested(to) {
		p.message, due = alert.Test(c.Config.Cluster, c.Config.Host, v.At), true
	}
	return p, due
}

// isAllWell is false while a receiver cannot be reached, so that the heartbeat's service tells somebody of that.
func (c *courier) isAllWell(l alert.Ledger, now time.Time) bool {
	failing := c.failures(now)
	delete(failing, inventory.HeartbeatName)
	return len(l.Firing())+len(failing) == 0
}

func (c *courier) failures(now time.Time) map[string]error {
	all := map[string]error{}
	for name, last := range c.attempts {
		if last.err != nil && now.Sub(last.at) < failureMemory {
			all[name] = last.err
		}
	}
	return all
}

// trouble has a sentence for each delivery that fails.
func (c *courier) trouble(now time.Time) (all []string) {
	failing := c.failures(now)
	for _, name := range slices.Sorted(maps.Keys(failing)) {
		all = append(all, "cannot deliver to "+failing[name].Error())
	}
	return all
}
