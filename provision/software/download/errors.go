package download

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

// Error is the failure of a server. The caller adds the setting that selects another one.
type Error struct {
	URL    string // as requested, without login and query
	Status int    // the HTTP status if that is the failure, else 0
	Err    error
}

// Error names the URL and the cause, without secrets.
func (e *Error) Error() string {
	return fmt.Sprintf("download %s: %s", redact(e.URL), queries.ReplaceAllString(fmt.Sprint(e.Err), ""))
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// IsNotFound reports whether a server said that it does not have the file.
func IsNotFound(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Status == http.StatusNotFound || e.Status == http.StatusGone)
}

var (
	login   = regexp.MustCompile(`^(?:[^/]*:.*|[^/]*)@`)
	scheme  = regexp.MustCompile(`^\w+://`)
	queries = regexp.MustCompile(`\?[^\s"]+`)
)

// redact drops a URL's login and query. It works on text, because invalid URLs have passwords too.
func redact(url string) string {
	prefix := scheme.FindString(url)
	return prefix + queries.ReplaceAllString(login.ReplaceAllString(url[len(prefix):], ""), "")
}

func newError(url string, cause error) error { return &Error{URL: redact(url), Err: cause} }

// requestError converts an error of http.Client.Do, which names only the last URL.
func requestError(url string, err error) error {
	var hop *Error
	switch {
	case !errors.As(err, &hop):
		return newError(url, errors.Unwrap(err))
	case hop.URL != redact(url):
		return newError(url, fmt.Errorf("redirected to %s: %w", hop.URL, hop.Err))
	}
	return hop
}

func statusError(url string, resp *http.Response) error {
	code := resp.StatusCode
	text := fmt.Sprintf("%s answered %d %s", resp.Request.URL.Host, code, http.StatusText(code))
	if code == http.StatusUnauthorized {
		text += "; the login is missing or wrong"
	} else if wait := retryAfter(resp.Header, time.Now()); wait > 0 {
		text += fmt.Sprintf("; try again in %s", wait.Round(time.Second))
	} else if temporary(code) {
		text += "; try again later"
	}
	return &Error{URL: redact(url), Status: code, Err: errors.New(text)}
}

var errEmpty = errors.New("the server sent an empty reply")

func tooLarge(limit int64) error {
	return fmt.Errorf("the reply is too large: expected at most %d bytes", limit)
}

// brokenError is a body that ended early. Another request may get further.
type brokenError struct {
	at  int64
	err error
}

func (e *brokenError) Error() string {
	return fmt.Sprintf("the transfer stopped after %s: %v", units.Bytes(e.at), e.err)
}

// mismatchError is a file whose size or sum is not the expected one.
type mismatchError struct{ error }

// IsOutOfStep reports whether a server lacks a file or has other content under its name.
// That happens while an archive is being updated.
func IsOutOfStep(err error) bool { return IsNotFound(err) || errors.As(err, new(mismatchError)) }
