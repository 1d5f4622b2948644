package etcdtest

import (
	"errors"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/backup/schedule"
)

func TestOneMasterAtATimeHasTheTurnToRenew(t *testing.T) {
	c := Start(t, 3)
	c.Ready(c.Connect())
	cfg, err := c.pki.client(bg)
	if err != nil {
		t.Fatal(err)
	}
	var records []*schedule.Records
	var views []schedule.View
	for _, m := range c.Members[:2] {
		r, err := schedule.Open(bg, m.ClientURL, cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		v, err := r.ReadView(bg)
		if err != nil {
			t.Fatal(err)
		}
		records, views = append(records, r), append(views, v)
	}
	first, _, err := records[0].TakeRenewal(t.Context(), views[0])
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := records[1].TakeRenewal(t.Context(), views[1]); !errors.Is(err, schedule.ErrTaken) {
		t.Errorf("a second master: %v", err)
	}
	backingUp, _, err := records[1].Take(t.Context(), views[1])
	if err != nil {
		t.Fatalf("a backup meanwhile: %v", err)
	}
	first.End(bg)
	if _, _, err := records[0].TakeDefragmentation(t.Context(), views[0]); !errors.Is(err, schedule.ErrTaken) {
		t.Errorf("a defragmentation during the backup: %v", err)
	}
	second, _, err := records[1].TakeRenewal(t.Context(), views[1])
	if err != nil {
		t.Fatalf("after the first has ended: %v", err)
	}
	backingUp.End(bg)
	if _, _, err := records[0].TakeDefragmentation(t.Context(), views[0]); !errors.Is(err, schedule.ErrTaken) {
		t.Errorf("a defragmentation during a renewal: %v", err)
	}
	second.End(bg)
	if _, _, err := records[0].TakeDefragmentation(t.Context(), views[0]); err != nil {
		t.Fatalf("a defragmentation after both: %v", err)
	}
	client := c.client(t)
	held, err := client.Get(bg, "/ha-install/certificates/turn")
	if err != nil || len(held.Kvs) != 1 {
		t.Fatalf("the turn: %v, %v", held, err)
	}
	if lease, err := client.TimeToLive(bg, clientv3.LeaseID(held.Kvs[0].Lease)); err != nil || lease.TTL < 15*60 {
		t.Errorf("the turn must outlast the timer's service without being renewed: %+v, %v", lease, err)
	}
}
