//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

const ingressManifest = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ingress}
spec:
  selector: {matchLabels: {app: ingress}}
  template:
    metadata: {labels: {app: ingress}}
    spec:
      tolerations: [{operator: Exists}]
      containers: [{name: echo, image: "` + echoImage + `"}]
---
apiVersion: v1
kind: Service
metadata: {name: ingress}
spec:
  type: NodePort
  externalTrafficPolicy: Local
  selector: {app: ingress}
  ports: [{port: 8080, nodePort: 30080}]
`

func withIngress(d document) { withFrontends(d, 80) }

func withFrontends(d document, ports ...int) {
	var frontends []map[string]any
	for _, port := range ports {
		frontends = append(frontends, map[string]any{"name": fmt.Sprint("web-", port), "port": port, "targetPort": 30080, "hosts": baseNodes})
	}
	d.spec()["loadBalancer"] = map[string]any{"frontends": frontends}
}

func askIngress(ctx context.Context) error {
	return askIngressAt(ctx, theLab.VIP, (&net.Dialer{}).DialContext)
}

func askIngressAt(ctx context.Context, vip string, dial func(ctx context.Context, network, address string) (net.Conn, error)) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(vip, "80"), nil)
	answer, err := (&http.Transport{DisableKeepAlives: true, DialContext: dial}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if body, err := io.ReadAll(answer.Body); err != nil || !bytes.HasPrefix(body, []byte("ingress-")) {
		return fmt.Errorf("answer %q: %v", body, err)
	}
	return nil
}

func startIngress(t *testing.T) {
	t.Helper()
	applyManifest(t, "ingress", ingressManifest)
	kubectl(t, "rollout", "status", "--timeout=55s", "daemonset/ingress")
	if err := lab.Await(t.Context(), "the ingress", time.Minute, askIngress); err != nil {
		t.Fatal(err)
	}
}

// ingressDuring asks the VIP's port 80 ten times a second, each on a new connection, and wants at most so many failures.
func ingressDuring(t *testing.T, what string, tolerated int, act func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	var failures []error
	asked := 0
	asking.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			asked++
			if err := askIngress(context.Background()); err != nil {
				failures = append(failures, err)
			}
		}
	})
	defer func() {
		stop()
		asking.Wait()
		t.Logf("%s: %d of %d requests to the ingress failed", what, len(failures), asked)
		if len(failures) > tolerated {
			t.Error(errors.Join(failures...))
		}
	}()
	act()
}

func ingressStaysUp(t *testing.T, path string) {
	_, r := statusOf(t, path)
	wantSaid(t, r, "no node answers for frontend web-80")
	startIngress(t)
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	ingressDuring(t, "two reloads", 0, func() {
		ha(t, "apply", writeInventory(t, nil, usedSite(func(d document) { withFrontends(d, 80, 443) }))).want(t, 0)
		if shell(t, vipHolder(t, path), "systemctl list-units --plain --no-legend 'run-*' | grep -c 'previous HAProxy'; exit 0") == "0" {
			t.Error("nothing watches the old HAProxy, which has the probes' connections")
		}
		ha(t, "apply", path).want(t, 0)
	})
	ps.unnoticed(t, "two reloads")

	const networkd = `printf '[Match]\nName=eth0\n[Network]\nAddress=%s\nGateway=198.51.100.1\n' "$(ip -o -4 address show eth0 | awk 'NR == 1 { print $4 }')" >/etc/systemd/network/lab.network
systemctl start systemd-networkd && sleep 2 && systemctl restart systemd-networkd && sleep 2 && networkctl reconfigure eth0 && sleep 3`
	ingressDuring(t, "systemd-networkd restarts on the VIP's holder", 3, func() { shell(t, vipHolder(t, path), networkd) })
	holder := vipHolder(t, path)
	ingressDuring(t, "the VIP's holder loses its power", 2, func() {
		power(t, holder, false)
		time.Sleep(8 * time.Second)
	})
	power(t, holder, true)
	awaitFaultless(t, path, 2*time.Minute)
}
