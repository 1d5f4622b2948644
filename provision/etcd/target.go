package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"os"
	"strings"
	"syscall"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Target is a control plane host where a member is, or may be, found.
type Target struct {
	Name    string // of the host in the inventory
	PeerURL string // https://<internal address>:2380; ties host and member
	// ClientURL is dialled from the host itself: https://127.0.0.1:2379.
	ClientURL string
	// RemoteURL is dialled from other hosts when this one cannot be reached;
	// default: the peer URL's address with port 2379.
	RemoteURL string
	// MetricsURL is dialled from the host itself; default: where kubeadm's
	// manifests serve metrics.
	MetricsURL string
	// Dial opens a TCP connection from this host, through its own SSH connection. If it is nil, the member
	// is asked only from the other hosts, as a master's watcher asks its peers.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS returns this host's client certificate and etcd's CA. fs.ErrNotExist means that the
	// host works but has none. The result is cached for only a minute, because certificates
	// get renewed.
	TLS func(ctx context.Context) (*tls.Config, error)
	// Preload reads the member's database into the host's page cache; it may be nil. etcd reads its file without
	// read-ahead, 4 KB at a time. A hash or a defragmentation from a cold disk blocks it many times as long.
	Preload func(ctx context.Context) error
}

func (t Target) remoteURL() string {
	if t.RemoteURL != "" {
		return t.RemoteURL
	}
	u, err := url.Parse(t.PeerURL)
	if err != nil || u.Hostname() == "" {
		return t.ClientURL
	}
	return u.Scheme + "://" + net.JoinHostPort(u.Hostname(), "2379")
}

// classifyDial classifies a failed dial. An answer from the host's sshd ("connection
// refused", "no route to host") proves that the vantage point works. Anything else is a
// timeout or a broken vantage point.
func classifyDial(err error) quorum.Outcome {
	var open *ssh.OpenChannelError
	switch {
	case errors.As(err, &open) && open.Reason == ssh.ConnectionFailed:
		if strings.Contains(strings.ToLower(open.Message), "timed out") {
			return quorum.TimedOut
		}
		return quorum.Refused
	case errors.Is(err, syscall.ECONNREFUSED):
		return quorum.Refused
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.Canceled): // a cancelled probe proves nothing
		return quorum.TimedOut
	default:
		if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
			return quorum.TimedOut
		}
		return quorum.VantageDown
	}
}
