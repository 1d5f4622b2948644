package download

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"
)

var errStalled = errors.New("the server sent nothing")

type transport struct {
	base      *http.Transport
	userAgent string
	patience  time.Duration
	meter     *meter
	fetched   atomic.Int64
}

// IsLoopback reports whether host[:port] is this machine, the only place where plain HTTP is allowed.
func IsLoopback(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	return name == "localhost" || net.ParseIP(name).IsLoopback()
}

// RoundTrip returns the last response, or an *Error, when retries do not help.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if u := req.URL; u.Scheme != "https" && (u.Scheme != "http" || !IsLoopback(u.Host)) {
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, newError(u.String(), errors.New("the URL must use https; plain http is allowed only to loopback"))
	}
	ctx, budget := withBudget(req.Context(), t.patience)
	repeatable := req.Body == nil || req.GetBody != nil
	for body := req.Body; ; {
		resp, err := t.send(req, body)
		pause, reason := budget.backoff(), "does not answer"
		if err != nil {
			hint, retry := diagnose(err, budget.retries)
			err = newError(req.URL.String(), fmt.Errorf("%w%s", err, hint))
			if ctx.Err() != nil || !retry || !repeatable || !budget.allows(pause) {
				return nil, cmp.Or(ctx.Err(), err)
			}
		} else {
			pause = max(pause, retryAfter(resp.Header, time.Now()))
			if !temporary(resp.StatusCode) || !repeatable || !budget.allows(pause) {
				return resp, nil
			}
			resp.Body.Close()
			err, reason = statusError(req.URL.String(), resp), fmt.Sprintf("answered %d", resp.StatusCode)
			if resp.StatusCode == http.StatusTooManyRequests {
				reason = "limits requests"
			}
		}
		t.meter.note(fmt.Sprintf("%s %s; waiting %s", req.URL.Host, reason, pause.Round(time.Millisecond)))
		if !budget.wait(ctx, pause) {
			return nil, cmp.Or(ctx.Err(), err)
		}
		if req.GetBody != nil {
			if body, err = req.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

// send makes one attempt, and cancels it when it stalls.
func (t *transport) send(req *http.Request, body io.ReadCloser) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	limit := t.patience / 2
	watchdog := time.AfterFunc(limit, func() { cancel(fmt.Errorf("%w for %s", errStalled, limit)) })
	defer watchdog.Stop()
	req = req.Clone(ctx)
	req.Body = body
	req.Header.Set("User-Agent", t.userAgent)
	req.Header.Set("Accept-Encoding", "identity")
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		cancel(err)
		return nil, context.Cause(ctx)
	}
	resp.Body = &watchedBody{body: resp.Body, watchdog: watchdog, limit: limit, cancel: cancel, fetched: &t.fetched}
	return resp, nil
}

// watchedBody runs the watchdog only during a read: a slow disk is not a stalled server.
type watchedBody struct {
	body     io.ReadCloser
	watchdog *time.Timer
	limit    time.Duration
	cancel   context.CancelCauseFunc
	fetched  *atomic.Int64
}

func (b *watchedBody) Read(p []byte) (int, error) {
	b.watchdog.Reset(b.limit)
	defer b.watchdog.Stop()
	n, err := b.body.Read(p)
	b.fetched.Add(int64(n))
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
