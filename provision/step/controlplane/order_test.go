package controlplane

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestOrder(t *testing.T) {
	t.Parallel()
	masters := []inventory.Host{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	for _, row := range []struct {
		name     string
		standing map[string]Standing
		want     string
	}{
		{"without a leader, as in the inventory", nil, "a b c"},
		{"the leader goes last", map[string]Standing{"a": {Leads: true}}, "b c a"},
		{"one that is down precedes one that was interrupted", map[string]Standing{"b": {Interrupted: true}, "c": {Down: true}}, "c b a"},
		{"an interrupted leader goes first", map[string]Standing{"c": {Interrupted: true, Leads: true}}, "c a b"},
	} {
		order := Order(masters, func(ih inventory.Host) Standing { return row.standing[ih.Name] })
		if got := strings.Join(inventory.HostNames(order), " "); got != row.want {
			t.Errorf("%s: %s, want %s", row.name, got, row.want)
		}
	}
}
