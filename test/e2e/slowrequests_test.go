//go:build e2e

package e2e

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	slowRequestTime = 3 * time.Second
	slowClients     = 9 // the balancer gives each master some
)

// startSlowRequests keeps requests under way that take as long as one behind a slow webhook. The
// function that it returns ends them, and fails the test for each that was cut.
func startSlowRequests(t *testing.T, kubeconfig string, routes ...func(*rest.Config)) (stop func()) {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	config.Dial = (&net.Dialer{}).DialContext // else all clients share one connection
	for _, route := range routes {
		route(config)
	}
	var ended atomic.Bool
	var served atomic.Int64
	var clients sync.WaitGroup
	for i := range slowClients {
		client, err := rest.HTTPClientFor(config)
		if err != nil {
			t.Fatal(err)
		}
		clients.Go(func() {
			defer client.CloseIdleConnections()
			for !ended.Load() {
				code, err := slowRequest(client, config.Host, slowRequestTime+time.Duration(i)*100*time.Millisecond)
				if code == http.StatusCreated {
					served.Add(1)
				} else if code != http.StatusTooManyRequests { // that is how a stopping server refuses a new one
					t.Errorf("a slow request at %s: status %d, %v", time.Now().Format(time.TimeOnly), code, err)
					return
				}
			}
		})
	}
	stop = sync.OnceFunc(func() {
		ended.Store(true)
		clients.Wait()
		if t.Logf("%d slow requests were served", served.Load()); served.Load() < slowClients {
			t.Error("nearly all slow requests were refused, so none could be cut")
		}
	})
	t.Cleanup(stop)
	return stop
}

// slowRequest creates a ConfigMap as a dry run, and holds its body back.
func slowRequest(client *http.Client, server string, delay time.Duration) (code int, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	lateBody := func() io.ReadCloser {
		r, w := io.Pipe()
		time.AfterFunc(delay, func() {
			_, err := io.WriteString(w, `{"metadata":{"name":"slow"}}`)
			w.CloseWithError(err)
		})
		return r
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, server+"/api/v1/namespaces/default/configmaps?dryRun=All", lateBody())
	if err != nil {
		return 0, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.GetBody = func() (io.ReadCloser, error) { return lateBody(), nil } // for one that crosses a GOAWAY
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}
