package boot

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/backup/stored"
)

func TestWhereABackupIsUnpacked(t *testing.T) {
	memory, disk := place{dir: "/tmp", free: 8e9, inMemory: true}, place{dir: "/var/tmp", free: 4e9}
	for name, row := range map[string]struct {
		places []place
		needed int64
		want   string
	}{
		"the first disk":                {[]place{disk, {dir: "/cache", free: 9e9}}, 1e9, "/var/tmp<nil>"},
		"a disk before memory":          {[]place{memory, disk}, 1e9, "/var/tmp<nil>"},
		"memory if no disk has room":    {[]place{memory, disk}, 5e9, "/tmp<nil>"},
		"not where no program may run":  {[]place{{dir: "/tmp", free: 9e9, noExec: true}, disk}, 1e9, "/var/tmp<nil>"},
		"nowhere, with all the figures": {[]place{memory, disk}, 9e9, "needs 9.0 GB\nwhy: /tmp is memory, and can spare 8.0 GB; /var/tmp has 4.0 GB free"},
	} {
		dir, err := choose(row.places, row.needed)
		if got := fmt.Sprintf("%s%v", dir, err); !strings.Contains(got, row.want) || err == nil && got != row.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestWhatCountsAsLoading(t *testing.T) {
	const mb, database = 1 << 20, 2048 << 20
	for name, row := range map[string]struct {
		memory, read int64
		progress     bool
	}{
		"its memory grows":       {9000 * mb, 8192 * mb, true},
		"it idles":               {8193 * mb, 8192 * mb, false},
		"it reads again forever": {400 * mb, 90000 * mb, false},
	} {
		if got := loaded(row.memory, row.read, database) > loaded(400*mb, 8192*mb, database); got != row.progress {
			t.Errorf("%s: progress is %t", name, got)
		}
	}
	if loaded(400*mb, 900*mb, database) <= loaded(400*mb, 800*mb, database) {
		t.Error("reading the database is no progress")
	}
}

func TestWhenAllWasRead(t *testing.T) {
	a, b := stored.Key{Resource: "services", Namespace: "shop", Name: "a"}, stored.Key{Group: "knative.dev", Resource: "services", Namespace: "shop", Name: "a"}
	metrics := Unread{Resource: "metrics.k8s.io/v1beta1"}
	for name, row := range map[string]struct {
		result Result
		want   string
	}{
		"all are served":               {Result{Unserved: unserved([]stored.Key{a}, map[stored.Key]bool{a: true})}, ""},
		"a namesake is not":            {Result{Unserved: unserved([]stored.Key{a, b}, map[stored.Key]bool{a: true})}, "services.knative.dev"},
		"an aggregated API is no loss": {Result{Unread: []Unread{metrics}, Aggregated: []string{metrics.Resource}}, ""},
		"a kind cannot be listed":      {Result{Unread: []Unread{{Resource: "secrets"}}}, "secrets"},
	} {
		err := row.result.Complete()
		if errors.Is(err, ErrIncomplete) != (row.want != "") || err != nil && !strings.HasSuffix(err.Error(), ": "+row.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
