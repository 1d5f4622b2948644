package node

import (
	"context"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// failingPrograms is a host on which the named programs exit with 1.
type failingPrograms struct {
	host.Host
	names []string
}

func (failingPrograms) Name() string { return "w-1" }

func (h failingPrograms) Run(_ context.Context, cmd host.Command) ([]byte, error) {
	if slices.Contains(h.names, cmd.Argv[0]) {
		return nil, &host.RunError{Argv: cmd.Argv, Code: 1}
	}
	return nil, nil
}

func TestOnlyOurModulesMustLoad(t *testing.T) {
	if err := loadModules(t.Context(), failingPrograms{names: []string{"systemctl"}}); err != nil {
		t.Errorf("somebody else's module: %v", err)
	}
	if err := loadModules(t.Context(), failingPrograms{names: []string{"systemctl", "modprobe"}}); err == nil {
		t.Error("our own module failed unnoticed")
	}
}
