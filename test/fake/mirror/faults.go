package mirror

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
)

// Fault answers in place of a server that would have sent body.
type Fault func(w http.ResponseWriter, body []byte)

// Faults are the ways in which a server fails, by name.
var Faults = map[string]Fault{
	"dies in the middle": func(w http.ResponseWriter, body []byte) { send(w, len(body), body[:len(body)/2]) },
	"changes a byte": func(w http.ResponseWriter, body []byte) {
		body[len(body)/2] ^= 1
		send(w, len(body), body)
	},
	"answers 429": func(w http.ResponseWriter, _ []byte) {
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusTooManyRequests)
	},
	"lies about the size": func(w http.ResponseWriter, body []byte) { send(w, len(body)/2, body[:len(body)/2]) },
	"answers nothing":     func(w http.ResponseWriter, _ []byte) { send(w, 0, nil) },
	"lacks the file":      func(w http.ResponseWriter, _ []byte) { w.WriteHeader(http.StatusNotFound) },
}

func send(w http.ResponseWriter, length int, body []byte) {
	w.Header().Set("Content-Length", strconv.Itoa(length))
	_, _ = w.Write(body) // the client went away
}

// Broken is the mirror with a fault for the paths that end in suffix. It ignores their ranges.
func (m *Mirror) Broken(suffix string, fault Fault) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, suffix) {
			r.Header.Del("Range")
			right := httptest.NewRecorder()
			if m.ServeHTTP(right, r); right.Code == http.StatusOK {
				maps.Copy(w.Header(), right.Header())
				w.Header().Del("Content-Length")
				fault(w, right.Body.Bytes())
				return
			}
		}
		m.ServeHTTP(w, r)
	})
}
