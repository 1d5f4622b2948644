// Package reach takes the paths that one API server takes: to its storage, and to the servers that it calls.
// It changes nothing, and reports only what lasts.
package reach

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// hangsAfter is far more than a healthy call takes, and fits into a round of status.
	hangsAfter = 2500 * time.Millisecond
	// A call must fail this often. A Service leads to a pod for a moment after that has ended.
	attempts = 3
	pause    = 200 * time.Millisecond
)

// Failure says why a call does not work. The zero value means that it works.
type Failure struct {
	Why    string
	Hangs  bool
	Reason Reason
}

// Reason is a kind of failure that has a remedy of its own. The zero value stands for all others.
type Reason int

// The reasons. The first two are about the callee's certificate, and the next two about the caller's.
const (
	Expired Reason = iota + 1
	Untrusted
	Unauthorized
	Forbidden
	NoTunnel // sshd has refused, so the call was not made
)

// reasonOf reads an error that an API server or sshd has passed on as text.
func reasonOf(err error) Reason {
	switch said := err.Error(); {
	case strings.Contains(said, "x509: certificate has expired"):
		return Expired
	case strings.Contains(said, "x509:"):
		return Untrusted
	case apierrors.IsUnauthorized(err):
		return Unauthorized
	case apierrors.IsForbidden(err):
		return Forbidden
	case strings.Contains(said, host.TunnelsForbidden):
		return NoTunnel
	}
	return 0
}

// Try makes a call until it works, hangs, or has failed several times. The error means that ctx has ended first.
func Try(ctx context.Context, call func(context.Context) error) (Failure, error) {
	for attempt := 1; ; attempt++ {
		limited, cancel := timing.WithTimeout(ctx, hangsAfter, timing.RequestTrips)
		err := call(limited)
		late := limited.Err() != nil
		cancel()
		timeout, isNetwork := errors.AsType[net.Error](err)
		switch {
		case err == nil:
			return Failure{}, nil
		case ctx.Err() != nil:
			return Failure{}, ctx.Err()
		case late || isNetwork && timeout.Timeout():
			return Failure{Why: "it does not answer", Hangs: true}, nil
		case attempt == attempts:
			return Failure{Why: brief(err.Error()), Reason: reasonOf(err)}, nil
		}
		if err := timing.Sleep(ctx, pause); err != nil {
			return Failure{}, err
		}
	}
}

// brief makes one line of a server's message.
func brief(message string) string {
	return fmt.Sprintf("%.300s", strings.Join(strings.Fields(message), " "))
}

// get is not repeated by client-go, which would sit out the very answers that matter here.
func get(client *kube.Client, path ...string) *rest.Request {
	return client.Discovery().RESTClient().Get().AbsPath(path...).MaxRetries(0)
}

// Kubelet has the API server call a Node's kubelet, as it does for kubectl logs and exec.
func Kubelet(ctx context.Context, client *kube.Client, node string) (Failure, error) {
	return Try(ctx, func(ctx context.Context) error {
		err := get(client, "/api/v1/nodes", node, "proxy/healthz").Do(ctx).Error()
		if apierrors.IsNotFound(err) { // the Node has just been deleted
			return nil
		}
		if apierrors.IsForbidden(err) && isAllowedByNow(ctx, client, err.Error()) {
			return nil
		}
		return err
	})
}

// AggregatedAPI has the API server pass a request on. name is that of an APIService, such as "v1beta1.metrics.k8s.io".
func AggregatedAPI(ctx context.Context, client *kube.Client, name string) (Failure, error) {
	version, group, _ := strings.Cut(name, ".")
	return Try(ctx, func(ctx context.Context) error {
		err := get(client, "/apis", group, version).Do(ctx).Error()
		if apierrors.IsNotFound(err) || apierrors.IsTooManyRequests(err) { // somebody has answered
			return nil
		}
		return err
	})
}
