// Command ha-install turns bare hosts into a highly available Kubernetes
// control plane.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/verb"
	"github.com/ha-install/ha-install/templates/timing"
)

func main() {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx := cli.Interruptible(context.Background(), signals, func() { signal.Stop(signals) })
	os.Exit(verb.Execute(timing.WithLink(ctx), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
