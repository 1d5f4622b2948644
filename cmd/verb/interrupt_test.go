package verb

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/verb/approval"
)

// The blocked read cannot be canceled, so the prompt must not wait for it.
func TestInterruptEndsEveryPrompt(t *testing.T) {
	silence, typist := io.Pipe()
	defer typist.Close()
	ctx, cancel := context.WithCancel(t.Context())
	c := &cobra.Command{}
	c.SetContext(ctx)
	c.SetIn(silence)
	c.SetErr(io.Discard)
	time.AfterFunc(10*time.Millisecond, cancel)
	if err := cli.ConfirmName(c, "prod", "", "takes all down"); !errors.Is(err, context.Canceled) {
		t.Errorf("the cluster's name: %v", err)
	}
	if err := (approval.HostApproval{Hosts: []string{"cp-1"}}).Run(c, nil, approval.Task{}); !errors.Is(err, context.Canceled) {
		t.Errorf("a host's name: %v", err)
	}
	if _, err := cli.ReadInventory(c, "-"); !errors.Is(err, context.Canceled) {
		t.Errorf("the inventory: %v", err)
	}
}
