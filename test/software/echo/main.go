// Command echo is the workload of the data path check. Without arguments it
// serves its host name on port 8080; "get URL..." asks all URLs until each has
// answered, and prints what they said; "once URL" does not try again; "lookup
// NAME" prints a name's addresses, one a line.
//
// A server with $LOOKUP set looks that name up all the time; see tally.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const (
	address  = ":8080"
	patience = 5 * time.Second // for one question
	pause    = 300 * time.Millisecond
	// A name may take a moment to reach every DNS server, a rule every node. The
	// caller repeats the whole, and waits longer each time.
	enough = 20 * time.Second
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "echo:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer, args []string) error {
	switch {
	case len(args) == 0:
		return serve(ctx)
	case len(args) > 1 && args[0] == "get":
		ctx, cancel := context.WithTimeout(ctx, enough)
		defer cancel()
		return getAll(ctx, out, args[1:])
	case len(args) == 2 && args[0] == "once":
		answer, err := get(ctx, args[1])
		if err == nil {
			_, err = out.Write(answer)
		}
		return err
	case len(args) == 2 && args[0] == "lookup":
		return lookup(ctx, out, args[1])
	}
	return fmt.Errorf("usage: echo [get URL... | once URL | lookup NAME]")
}

func serve(ctx context.Context) error {
	name, err := os.Hostname()
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.Handle("/", handler(name))
	if wanted := os.Getenv("LOOKUP"); wanted != "" {
		var t tally
		go t.run(ctx, func(ctx context.Context) error { return lookup(ctx, io.Discard, wanted) })
		routes.Handle("POST /lookups", &t)
	}
	server := &http.Server{Addr: address, ReadHeaderTimeout: patience, Handler: routes}
	go func() {
		<-ctx.Done()
		server.Close()
	}()
	if err := server.ListenAndServe(); ctx.Err() == nil {
		return err
	}
	return nil
}

func handler(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, name) })
}

// getAll asks all URLs at once, each until it answers or ctx ends, and writes the
// answers in the order of the URLs. The error has a line for each that gave none.
func getAll(ctx context.Context, out io.Writer, urls []string) error {
	answers, errs := make([][]byte, len(urls)), make([]error, len(urls))
	var all sync.WaitGroup
	for i, url := range urls {
		all.Go(func() {
			answers[i], errs[i] = get(ctx, url)
			for errs[i] != nil && wait(ctx, pause) {
				answer, err := get(ctx, url)
				if ctx.Err() == nil || err == nil { // one that time cut short tells nothing new
					answers[i], errs[i] = answer, err
				}
			}
		})
	}
	all.Wait()
	if _, err := out.Write(bytes.Join(answers, nil)); err != nil {
		return err
	}
	return errors.Join(errs...)
}

// wait says whether ctx has lasted that long.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

func get(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: %s", url, response.Status)
	}
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", url, err)
	}
	return answer, nil
}

func lookup(ctx context.Context, out io.Writer, name string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupHost(ctx, name)
	if err != nil {
		return err
	}
	for _, a := range addresses {
		fmt.Fprintln(out, a)
	}
	return nil
}
