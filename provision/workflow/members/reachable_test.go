package members

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// A reinstalled host has a new SSH host key.
func TestReplaceReportsAChangedHostKey(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	_, o, err := ReplaceTarget(c, []string{"cp-2"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	changed := &host.HostKeyError{Host: "cp-2", Address: "198.51.100.22:22", Type: "ssh-ed25519", Fingerprint: "SHA256:new", Known: []host.KnownKey{{Type: "ssh-ed25519", Fingerprint: "SHA256:old", Where: "known_hosts:3"}}}
	sess := session.Connect(t.Context(), c, "", func(context.Context, *inventory.Cluster, inventory.Host, string) (host.Host, error) {
		return nil, changed
	})
	defer sess.Close()
	var conflict *failure.ConflictError
	if err := o.requireHosts(sess); !errors.As(err, &conflict) || !strings.Contains(err.Error(), "hostKeys of cp-2") || !strings.Contains(err.Error(), "SHA256:new") {
		t.Errorf("error %v", err)
	}
}
