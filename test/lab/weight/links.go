package weight

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/test/lab"
)

// Link is the cable between a running host and the lab's bridge. A host gets a new one, without a limit, at each boot.
type Link struct {
	lab  *lab.Lab
	host string
	port string // the bridge's end
}

// LinkOf finds a host's link.
func LinkOf(ctx context.Context, l *lab.Lab, host string) (Link, error) {
	port, err := l.Port(ctx, host)
	return Link{l, host, port}, err
}

// Limit lets that many bits a second pass in each direction. Zero lifts the limit.
func (k Link) Limit(ctx context.Context, rate int64) error {
	queue := []string{"tbf", "rate", fmt.Sprint(rate, "bit"), "burst", "256k", "latency", "20ms"}
	if rate == 0 {
		queue = []string{"pfifo"}
	}
	tc := func(device string) []string {
		return append([]string{"tc", "qdisc", "replace", "dev", device, "root"}, queue...)
	}
	// A queue holds back only what its device sends, so each end gets one.
	_, toHost := lab.Run(ctx, tc(k.port)...)
	_, fromHost := k.lab.Exec(ctx, k.host, tc("eth0")...)
	return errors.Join(toHost, fromHost)
}

// Received returns the bytes that the link has carried to the host.
func (k Link) Received() (int64, error) {
	text, err := os.ReadFile(filepath.Join("/sys/class/net", k.port, "statistics", "tx_bytes"))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
}
