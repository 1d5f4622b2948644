package etcdtest

import (
	"errors"
	"testing"

	"github.com/ha-install/ha-install/provision/schedule"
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
	if _, _, err := records[1].Take(t.Context(), views[1]); err != nil {
		t.Errorf("a backup meanwhile: %v", err)
	}
	first.End(bg)
	if _, _, err := records[1].TakeRenewal(t.Context(), views[1]); err != nil {
		t.Errorf("after the first has ended: %v", err)
	}
}
