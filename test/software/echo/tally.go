package main

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"
)

const (
	lookupEvery = 100 * time.Millisecond
	lookupLimit = time.Second // a slower lookup counts as failed
)

// counts has the JSON form of drill.Lookups.
type counts struct {
	Total       int     `json:"total"`
	Failed      int     `json:"failed"`
	Slowest     float64 `json:"slowestSeconds"`
	LastFailure string  `json:"lastFailure,omitempty"`
}

// tally counts lookups. Each request to it returns the counts and resets them.
type tally struct {
	mu sync.Mutex
	counts
}

func (t *tally) run(ctx context.Context, lookup func(context.Context) error) {
	for wait(ctx, lookupEvery) {
		once, cancel := context.WithTimeout(ctx, lookupLimit)
		began := time.Now()
		err := lookup(once)
		cancel()
		t.count(time.Since(began), err)
	}
}

func (t *tally) count(took time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Total++
	t.Slowest = max(t.Slowest, took.Seconds())
	if err != nil {
		t.Failed++
		t.LastFailure = err.Error()
	}
}

func (t *tally) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	t.mu.Lock()
	taken := t.counts
	t.counts = counts{}
	t.mu.Unlock()
	_ = json.NewEncoder(w).Encode(taken) // the client went away
}
