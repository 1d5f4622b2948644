//go:build e2e

package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
)

// awaitMirrorPod waits until the API has a static pod, for which no verb waits. A kubelet that finds
// the name taken by an outdated pod tries again only at its next sync, up to 90 s later.
func awaitMirrorPod(t *testing.T, name string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for kubectl(t, "-n", "kube-system", "get", "pod", name, "--ignore-not-found", "-o", "name") == "" {
		if !phase.Pause(ctx, time.Second) {
			t.Fatalf("the kubelet has not created the mirror pod %s", name)
		}
	}
}
