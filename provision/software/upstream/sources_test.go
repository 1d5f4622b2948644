package upstream_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/mirror/miniature"
)

func TestSourcesListReferrersThatAreSignatures(t *testing.T) {
	m := miniature.New(t)
	must(t, m.Refer("registry.k8s.io/pause:3.10.99", "https://sigstore.dev/cosign/sign/v1", ""))
	for _, row := range []struct{ lacks, want string }{
		{"nothing", "image tag referrer"},
		{"/pause/ .sig", "image referrer"},
		{"/pause/referrers/", "image tag referrer"}, // the list is under a tag
	} {
		server := miniature.Serve(t, m, without(m, row.lacks))
		f, err := upstream.New(upstream.Options{})
		must(t, err)
		list, err := f.Sources(t.Context(), everything(runtime.GOARCH))
		must(t, err)
		var got []string
		for _, s := range list {
			switch rest, _ := strings.CutPrefix(s.Upstream, "registry.k8s.io/pause"); {
			case strings.HasPrefix(rest, ":3.10.99@"):
				got = append(got, "image")
			case strings.HasPrefix(rest, ":sha256-"):
				got = append(got, "tag")
			case strings.HasPrefix(rest, "@sha256:") && s.Mirror == server.Listener.Addr().String()+"/pause"+rest:
				got = append(got, "referrer")
			case strings.Contains(s.Upstream, "@") && !strings.Contains(strings.Split(s.Upstream, "@")[0], ":"):
				got = append(got, s.Upstream+" at "+s.Mirror)
			}
		}
		if strings.Join(got, " ") != row.want {
			t.Errorf("without %s: %q, want %s", row.lacks, got, row.want)
		}
	}
}
