package cmd

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
)

// TestNoQuestionHoldsAnInterruptUp: an interrupt ends every prompt, although its
// read still blocks.
func TestNoQuestionHoldsAnInterruptUp(t *testing.T) {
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
	if err := (hostVerb{names: []string{"cp-1"}}).promptForNames(c); !errors.Is(err, context.Canceled) {
		t.Errorf("a host's name: %v", err)
	}
	if _, err := cli.ReadInventory(c, "-"); !errors.Is(err, context.Canceled) {
		t.Errorf("the inventory: %v", err)
	}
}
