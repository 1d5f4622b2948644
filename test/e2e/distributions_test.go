//go:build e2e

package e2e

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// otherHosts maps the hosts with other distributions to their versions of socat.
var otherHosts = map[string]string{"cp-6": "1.8.0.0-", "w-3": "1.8.0.3-"}

// otherDistribution joins hosts with other distributions, as in a rolling OS replacement, and
// removes them again.
func otherDistribution(t *testing.T) {
	others := []string{"cp-6", "w-3"}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if err := theLab.Up(ctx, os.Stderr, others...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := theLab.Remove(context.Background(), others...); err != nil {
			t.Error(err)
		}
	})
	recreate(t, others...)
	whole := writeInventory(t, nil, nil)
	ha(t, "apply", "--yes", whole).want(t, 0)

	grown := with(t, others...)
	refusedOnCluster(t, writeInventory(t, slices.Concat(baseHosts, others), fromBundle(theLab.Bundle(lab.DefaultVersion))), "cp-6", 4, "cp-6", "w-3", "Ubuntu 24.04", "Debian GNU/Linux 13 (trixie)", "debian 12, which the bundle has packages for")
	r := through(t, grown, "join of a master and a worker of other distributions", nil, "apply", grown)
	wantDataPathProven(t, r)
	wantWhole(t, grown, append(slices.Clone(masters), "cp-6"), "w-1", "w-3")
	for host, made := range otherHosts {
		if v := onHost(t, host, "dpkg-query", "-W", "-f", "${Version}", "socat"); !strings.Contains(v, made) {
			t.Errorf("%s has socat %s from another distribution", host, v)
		}
	}
	through(t, grown, "remove of w-3", nil, "remove", "--confirm", "w-3", grown, "w-3")
	through(t, grown, "remove of cp-6", nil, "remove", "--confirm", "cp-6", with(t, "cp-6"), "cp-6")
	wantWhole(t, whole, masters, "w-1")
}
