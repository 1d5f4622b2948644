package adopt_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestMastersGetNoToolsOfAnotherArchitecture(t *testing.T) {
	t.Parallel()
	f := newForeign(t, true)
	f.in(t, func(t *testing.T, w *sim.World) {
		w.Host("cp-2").Machine, w.Host("cp-3").Machine, w.Host("w-1").Machine = "aarch64", "aarch64", "aarch64"
		w.Begin(t.Context(), nil)
		before := w.Snapshot(nil)
		err := scenario.Adopt(t.Context(), w, f.Cluster, f.dir, false, nil)
		if !errors.As(err, new(*failure.ConflictError)) {
			t.Fatalf("want a refusal, got %v", err)
		}
		for _, want := range []string{"cp-2, cp-3: the bundle has no software for arm64", "bundle create --arch amd64,arm64"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%v\nwant it to say %q", err, want)
			}
		}
		if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
			t.Error(diff)
		}

		// A worker gets nothing from the bundle.
		w.Host("cp-2").Machine, w.Host("cp-3").Machine = "x86_64", "x86_64"
		if err := scenario.Adopt(t.Context(), w, f.Cluster, f.dir, false, nil); err != nil {
			t.Error(err)
		}
	})
}
