package oneshot

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestARequestThatTimesOutLeavesNothingBehind(t *testing.T) {
	for name, hang := range map[string]func(ctx context.Context, ended func()) (net.Conn, error){
		"in the dial": func(ctx context.Context, ended func()) (net.Conn, error) {
			defer ended()
			<-ctx.Done()
			return nil, ctx.Err()
		},
		"in the handshake": func(_ context.Context, ended func()) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				defer ended()
				_, _ = io.Copy(io.Discard, server)
			}()
			return client, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				connection, ended := context.WithCancel(t.Context())
				defer ended()
				transport := Transport{Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return hang(ctx, ended) }}
				response, err := (&http.Client{Transport: transport, Timeout: time.Second}).Get("https://api.invalid/")
				if err == nil {
					response.Body.Close()
				}
				if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() {
					t.Fatalf("got %v, want a timeout", err)
				}
				if synctest.Wait(); connection.Err() == nil {
					t.Error("the connection has outlived its request")
				}
			})
		})
	}
}
