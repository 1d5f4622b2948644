// Package paging makes a Kubernetes client fetch every list in pages. It works below the typed and
// dynamic clients, so it also covers the lists of kubectl's and Helm's libraries.
package paging

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"time"

	"k8s.io/client-go/rest"
)

// Size is the number of objects in a page, as kubectl has it.
const Size = 500

// mostRestarts bounds how often a list begins again because a server cannot continue it.
const mostRestarts = 2

// Enable makes the clients of config fetch a list without a limit page by page, and return it whole.
// A caller that sets a limit gets single pages. Both go on past an expired token.
// config.Timeout then bounds each request, so a list may take as long as its pages keep coming.
func Enable(config *rest.Config) {
	timeout := config.Timeout
	config.Timeout = 0
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		leaveRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		return transport{&http.Client{Transport: next, Timeout: timeout, CheckRedirect: leaveRedirects}}
	})
}

type transport struct{ client *http.Client }

var collection = regexp.MustCompile(`^/(api|apis/[^/]+)/[^/]+(/namespaces/[^/]+)?/[^/]+$`)

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	watches, _ := strconv.ParseBool(query.Get("watch")) // false if it is absent
	switch {
	case r.Method != http.MethodGet, watches, !collection.MatchString(r.URL.Path):
		return t.send(r, query)
	case query.Has("limit"), query.Has("continue"):
		return t.page(r, query)
	}
	return t.whole(r)
}

type extensionKey struct{}

// Extend gives each request that is made with the returned context more time than the client's timeout.
func Extend(ctx context.Context, by time.Duration) context.Context {
	return context.WithValue(ctx, extensionKey{}, by)
}

// send makes one request with the given query.
func (t transport) send(r *http.Request, query url.Values) (*http.Response, error) {
	client := *t.client
	if by, extended := r.Context().Value(extensionKey{}).(time.Duration); extended && client.Timeout > 0 {
		client.Timeout += by
	}
	if client.Timeout > 0 && !query.Has("timeout") {
		query.Set("timeout", client.Timeout.String()) // the server stops working on it then, too
	}
	r = r.Clone(r.Context())
	r.URL.RawQuery = query.Encode()
	response, err := client.Do(r)
	if named, is := errors.AsType[*url.Error](err); is { // the caller's client adds the URL again
		return nil, named.Err
	}
	// client-go repeats such a request ten times. With longer pauses, that would far outlast the timeout.
	if err == nil && response.Header.Get("Retry-After") != "" {
		response.Header.Set("Retry-After", "1")
	}
	return response, err
}

// page fetches one page. A token expires when etcd compacts its revision. The API server then offers another,
// which continues after the same object at the newest revision. No caller watches from a list's revision.
func (t transport) page(r *http.Request, query url.Values) (*http.Response, error) {
	response, err := t.send(r, query)
	if err != nil || response.StatusCode != http.StatusGone {
		return response, err
	}
	body, err := buffer(response)
	if err != nil {
		return nil, err
	}
	token := offeredToken(body)
	if token == "" {
		return response, nil
	}
	query.Set("continue", token)
	return t.send(r, query)
}

// whole fetches all pages, and answers with one list. If a page is refused, that refusal is the answer.
func (t transport) whole(r *http.Request) (*http.Response, error) {
	var pages [][]byte
	token, restarts := "", 0
	for {
		response, err := t.page(r, pageQuery(r, token))
		if err != nil {
			return nil, err
		}
		body, err := buffer(response)
		if err != nil {
			return nil, err
		}
		if response.StatusCode == http.StatusGone && token != "" && restarts < mostRestarts {
			pages, token = nil, ""
			restarts++
			continue
		}
		if response.StatusCode != http.StatusOK {
			return response, nil
		}
		pages = append(pages, body)
		if token, err = nextToken(body); err != nil {
			return nil, fmt.Errorf("reading page %d of the list: %w", len(pages), err)
		}
		if token == "" {
			return answerWith(response, pages)
		}
	}
}

func pageQuery(r *http.Request, token string) url.Values {
	query := r.URL.Query()
	query.Set("limit", strconv.Itoa(Size))
	if token != "" { // it names the revision, and the API server accepts no second one
		query.Set("continue", token)
		query.Del("resourceVersion")
		query.Del("resourceVersionMatch")
	}
	return query
}

// answerWith puts all pages into the response of the last one.
func answerWith(last *http.Response, pages [][]byte) (*http.Response, error) {
	if len(pages) == 1 {
		return last, nil
	}
	list, err := join(pages)
	if err != nil {
		return nil, fmt.Errorf("joining the %d pages of the list: %w", len(pages), err)
	}
	last.Body = io.NopCloser(bytes.NewReader(list))
	last.ContentLength = int64(len(list))
	last.Header.Del("Content-Length")
	return last, nil
}

// buffer returns a response's body, and leaves it readable.
func buffer(response *http.Response) ([]byte, error) {
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return body, nil
}
