package session

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestAMissingConnectionIsNoAnswerOfTheHost(t *testing.T) {
	t.Parallel()
	for name, why := range map[string]error{
		"a key file is missing here": fmt.Errorf("id_ed25519: %w", fs.ErrNotExist),
		"sudo has failed":            &host.RunError{Host: "cp-1", Argv: []string{"sudo"}, Code: 1},
		"it does not answer":         errors.New("no route to host"),
	} {
		s := newSession(&inventory.Cluster{}, "")
		h := s.On("cp-1")
		s.down["cp-1"] = why
		_, err := h.ReadFile(t.Context(), "/etc/kubernetes/admin.conf")
		if err == nil || !strings.Contains(err.Error(), why.Error()) || errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*host.RunError)) {
			t.Errorf("%s: got %#v", name, err)
		}
	}
}
