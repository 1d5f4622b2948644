// Package receiver is a server for the lab's masters to send their alerts and their heartbeat to.
package receiver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Heartbeat is the ID under which a call of the heartbeat is noted.
const Heartbeat = "heartbeat"

// Heard is one alert of a message in the format json, or a heartbeat.
type Heard struct {
	ID, Status, Text, Command string
	At                        time.Time `json:"-"` // of its arrival
}

// Server notes what it receives.
type Server struct {
	// URLFile has its URL, for a receiver and for the heartbeat.
	URLFile string

	server *http.Server
	mu     sync.Mutex
	heard  []Heard
}

// Start listens on a free port of an address of this machine, and writes URLFile into dir.
func Start(ctx context.Context, ip, dir string) (*Server, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		return nil, err
	}
	s := &Server{URLFile: filepath.Join(dir, "alerts-url")}
	if err := os.WriteFile(s.URLFile, fmt.Appendf(nil, "http://%s/\n", listener.Addr()), 0o600); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	s.server = &http.Server{Handler: http.HandlerFunc(s.receive), ReadHeaderTimeout: time.Minute}
	go func() { _ = s.server.Serve(listener) }() // until Close
	return s, nil
}

// Close ends the server.
func (s *Server) Close() { _ = s.server.Close() }

// Alerts returns the section spec.alerts that leads here.
func (s *Server) Alerts() map[string]any {
	return map[string]any{
		"receivers": []map[string]string{{"name": "lab", "format": "json", "urlFile": s.URLFile}},
		"heartbeat": map[string]string{"urlFile": s.URLFile},
	}
}

func (s *Server) receive(w http.ResponseWriter, r *http.Request) {
	var message struct{ Alerts []Heard }
	if r.Method == http.MethodGet {
		message.Alerts = []Heard{{ID: Heartbeat}}
	} else if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range message.Alerts {
		h.At = time.Now()
		s.heard = append(s.heard, h)
	}
}

// Since returns the alerts that have arrived after a time, without the heartbeats.
func (s *Server) Since(t time.Time) []Heard {
	return slices.DeleteFunc(s.all(), func(h Heard) bool { return h.At.Before(t) || h.ID == Heartbeat })
}

func (s *Server) all() []Heard {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.heard)
}

// Await waits for an alert that arrives after a time. status is "firing" or "resolved", and "" for a heartbeat.
func (s *Server) Await(ctx context.Context, since time.Time, id, status string, limit time.Duration) (Heard, error) {
	ctx, cancel := context.WithDeadline(ctx, since.Add(limit))
	defer cancel()
	for poll := time.Tick(200 * time.Millisecond); ; {
		for _, h := range s.all() {
			if h.ID == id && h.Status == status && h.At.After(since) {
				return h, nil
			}
		}
		select {
		case <-poll:
		case <-ctx.Done():
			return Heard{}, fmt.Errorf("no %s %s within %s; the receiver has %+v", id, status, limit, s.Since(since))
		}
	}
}
