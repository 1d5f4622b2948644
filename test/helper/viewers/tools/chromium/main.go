// Command chromium opens a local page in headless Chromium, without a network.
// It reads a request from standard input and prints a result, both as JSON.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

type request struct {
	File   string // absolute
	Script string // JavaScript to evaluate on the page
	Width  int    // of the window, in CSS pixels
	Dark   bool
}

type result struct {
	Value      any      // of the script
	Picture    []byte   // PNG
	Requests   []string // other than for the page itself
	Complaints []string // console messages
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	var v request
	if err := json.NewDecoder(os.Stdin).Decode(&v); err != nil {
		return err
	}
	ctx, release := signal.NotifyContext(context.Background(), os.Interrupt)
	defer release()
	ctx, stop := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.NoSandbox, // tests run as root
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND"),
		chromedp.ProxyServer("127.0.0.1:9"))...) // discard
	defer stop()
	page := "file://" + v.File
	var seen result
	var mu sync.Mutex
	ctx, cancel := chromedp.NewContext(ctx, chromedp.WithListener(func(event any) {
		mu.Lock()
		defer mu.Unlock()
		seen.record(page, event)
	}))
	defer cancel()
	prefers := "light"
	if v.Dark {
		prefers = "dark"
	}
	err := chromedp.Do(ctx,
		enable(network.Enable, network.EnableParams{}), enable(log.Enable, cdp.Empty{}), enable(runtime.Enable, cdp.Empty{}),
		chromedp.EmulateViewport(int64(v.Width), 900),
		enable(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: prefers}}}),
		chromedp.Navigate(page))
	if err != nil {
		return fmt.Errorf("open %s: %w", v.File, err)
	}
	drawn, err := chromedp.Run(ctx, chromedp.Evaluate[map[string]any](v.Script))
	if err != nil {
		return fmt.Errorf("inspect %s: %w", v.File, err)
	}
	picture, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
	if err != nil {
		return fmt.Errorf("picture of %s: %w", v.File, err)
	}
	mu.Lock()
	defer mu.Unlock()
	seen.Value, seen.Picture = drawn, picture
	return json.NewEncoder(os.Stdout).Encode(seen)
}

// record notes network requests and console messages.
func (s *result) record(page string, event any) {
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		if url := e.Request.URL; url != page && !strings.HasPrefix(url, "data:") {
			s.Requests = append(s.Requests, url)
		}
	case *runtime.EventConsoleAPICalled:
		s.Complaints = append(s.Complaints, "console."+string(e.Type))
	case *runtime.EventExceptionThrown:
		s.Complaints = append(s.Complaints, e.ExceptionDetails.Text)
	case *log.EventEntryAdded:
		s.Complaints = append(s.Complaints, string(e.Entry.Level)+": "+e.Entry.Text)
	}
}

// enable sends a DevTools command and discards its result.
func enable[P, R any](command cdp.Command[P, R], params P) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, command, params)
		return err
	})
}
