package watch

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/templates/timing"
)

// Serve serves the last round's metrics until ctx ends, if the configuration has an address for them. It keeps trying
// to listen, because the address may come late in a boot.
func (w *Watcher) Serve(ctx context.Context, write func(io.Writer, status.Status) error) {
	for w.Config.Metrics != "" {
		w.noteServing(w.serve(ctx, write))
		if timing.Sleep(ctx, Period) != nil {
			return
		}
	}
}

func (w *Watcher) noteServing(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serveErr = err
}

func (w *Watcher) serve(ctx context.Context, write func(io.Writer, status.Status) error) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", w.Config.Metrics)
	if err != nil {
		return err
	}
	w.noteServing(nil)
	routes := http.NewServeMux()
	routes.HandleFunc("GET /metrics", func(out http.ResponseWriter, _ *http.Request) {
		var text bytes.Buffer // a slow client must not hold up the rounds
		var err error
		if known := w.Status(func(st status.Status) { err = write(&text, st) }); !known || err != nil {
			http.Error(out, "the watcher has no status yet", http.StatusServiceUnavailable)
			return
		}
		out.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = text.WriteTo(out) // the client has gone
	})
	server := &http.Server{Handler: routes, ReadTimeout: Period, WriteTimeout: Period, IdleTimeout: 5 * time.Minute}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	return server.Serve(listener)
}
