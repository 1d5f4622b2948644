package kubehost

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// KubeletError means that the kubelet is crash-looping.
type KubeletError struct {
	Host   string
	Deaths int
}

func (e *KubeletError) Error() string {
	return fmt.Sprintf("%s: the kubelet does not start: it has exited %d times in a row, and nothing runs on the host without it\n  see `journalctl -u kubelet.service` on %s, then apply again",
		e.Host, e.Deaths, e.Host)
}

// KubeletRestarts counts systemd's automatic restarts of the kubelet since its last explicit start.
func KubeletRestarts(ctx context.Context, h host.Reader) (int, error) {
	out, err := h.Query(ctx, "systemctl", "show", "--property", "NRestarts", "--value", "kubelet.service")
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(out)))
	if err != nil {
		return 0, fmt.Errorf("%s: reading the kubelet's restart count: %w", h.Name(), err)
	}
	return n, nil
}
