package etcdtest

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/helper/stopwatch"
)

func TestGateOfThreeHealthyMembers(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, WithLastingLeader())
	m := c.Connect()
	c.Ready(m)

	fresh := c.Connect()
	var v quorum.Verdict
	gate := func() {
		var err error
		if v, err = fresh.Gate(context.Background(), quorum.Want{Voters: 3, AllHealthy: true}, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	stopwatch.Within(t, 5*time.Second, "the first gate", gate)
	if first := time.Since(began); first < quorum.ElectionTimeout {
		t.Errorf("the first gate took %s, it must span %s", first, quorum.ElectionTimeout)
	}
	stopwatch.Within(t, quorum.ElectionTimeout, "the second gate, which reuses the samples,", gate)
	var b bytes.Buffer
	if err := quorum.Render(&b, v, nil); err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + b.String())
	if v.State != quorum.Pass || v.CanLose != 1 {
		t.Errorf("%s %s %v", v.State, v.Numbers, v.Warnings)
	}
}

func TestFsyncLatencyIsRead(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	c.Ready(m)
	for _, view := range m.Observe(bg, etcd.Options{Disk: true, ReadOnly: true}).Views {
		if view.FsyncP99 <= 0 || view.FsyncP99.Duration() > 10*time.Second {
			t.Errorf("%s: %s", view.Host, view.FsyncP99)
		}
	}
}
