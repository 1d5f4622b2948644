package hostpkg

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/fake/rpmrepo"
)

// update runs the scripts in turn, and returns what was listed before and after.
func update(t *testing.T, h host.Reader, u Updates) string {
	var printed []string
	for _, script := range []string{u.Refresh, u.List, u.Install, u.List} {
		out, err := h.Query(t.Context(), "sh", "-c", script)
		must(t, err)
		printed = append(printed, strings.Join(slices.Sorted(strings.FieldsSeq(string(out))), " "))
	}
	return printed[1] + ";" + printed[3]
}

func TestAptUpdatesAddAKernelAndKeepHolds(t *testing.T) {
	t.Parallel()
	r := newRoot(t)
	r.preinstall("kernel 1 + held 1 + same 1")
	r.output("apt-mark", "hold", "held")
	r.build("kernel 2; Depends: kernel-2 + kernel-2 1 + held 2")
	r.serve()
	if listed := update(t, r, (apt{}).Updates()); listed != "kernel kernel-2;" {
		t.Errorf("listed %q", listed)
	}
	r.expect(nil, "", "held=1 kernel=2 kernel-2=1 same=1")

	dead := httptest.NewServer(nil)
	dead.Close()
	r.write("etc/apt/sources.list", source(dead.URL))
	if _, err := r.Query(t.Context(), "sh", "-c", apt{}.Updates().Refresh); err == nil {
		t.Error("a dead repository passes for one without updates")
	}
}

func TestDnfUpdates(t *testing.T) {
	t.Parallel()
	r := newRPMRoot(t, "python3.12 1 + same 1")
	r.files("python3.12 2 + other 1")
	rpmrepo.Index(t, r.path("repo"))
	server := httptest.NewServer(http.FileServer(http.Dir(r.path("repo"))))
	defer server.Close()
	r.addRepository("updates", server.URL)
	if listed := update(t, r, (dnf{}).Updates()); listed != "python3.12;" {
		t.Errorf("listed %q", listed)
	}
	r.expect(nil, "", "python3.12=2 same=1")
}
