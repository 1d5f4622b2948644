package update

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// timesOut stands for a request that gets no answer in time.
const timesOut = 0

// server answers each request with the next status, and notes it.
type server struct {
	statuses []int
	methods  []string
	written  string
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := s.statuses[len(s.methods)], `{"metadata":{"name":"m"},"data":{"key":"old"}}`
	s.methods = append(s.methods, r.Method)
	switch {
	case status == timesOut:
		return nil, context.DeadlineExceeded
	case status != http.StatusOK:
		body = ""
	case r.Method == http.MethodPut:
		sent, err := io.ReadAll(r.Body)
		if s.written = string(sent); err != nil {
			return nil, err
		}
	}
	return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func TestConfigMaps(t *testing.T) {
	upper := Key("key", func(old []byte) ([]byte, error) { return bytes.ToUpper(old), nil })
	keep := Key("key", func([]byte) ([]byte, error) { return nil, nil })
	broken := Key("key", func([]byte) ([]byte, error) { return []byte("half"), io.ErrUnexpectedEOF })
	annotate := func(cm *corev1.ConfigMap) error { cm.Annotations = map[string]string{"a": "noted"}; return nil }
	is := func(want error) func(error) bool { return func(err error) bool { return errors.Is(err, want) } }
	for name, row := range map[string]struct {
		change           ConfigMap
		statuses         []int
		methods, written string
		err              func(error) bool
	}{
		"a new value":          {ConfigMap{Edit: upper}, []int{200, 200}, "GET PUT", "OLD", is(nil)},
		"a new annotation":     {ConfigMap{Edit: annotate}, []int{200, 200}, "GET PUT", "noted", is(nil)},
		"no change":            {ConfigMap{Edit: keep}, []int{200}, "GET", "", is(nil)},
		"a conflict":           {ConfigMap{Edit: upper}, []int{200, 409, 200, 200}, "GET PUT GET PUT", "OLD", is(nil)},
		"a failed edit":        {ConfigMap{Edit: broken}, []int{200}, "GET", "", is(io.ErrUnexpectedEOF)},
		"missing":              {ConfigMap{Edit: upper}, []int{404}, "GET", "", apierrors.IsNotFound},
		"missing and optional": {ConfigMap{Edit: upper, Optional: true}, []int{404}, "GET", "", is(nil)},
		"the read times out":   {ConfigMap{Edit: upper}, []int{timesOut}, "GET", "", is(context.DeadlineExceeded)},
		"the write times out":  {ConfigMap{Edit: upper}, []int{200, timesOut}, "GET PUT", "", is(context.DeadlineExceeded)},
	} {
		s := &server{statuses: row.statuses}
		row.change.Namespace, row.change.Name = "n", "m"
		err := ConfigMaps(t.Context(), kubernetes.NewForConfigOrDie(&rest.Config{Transport: s}), row.change)
		if !row.err(err) || strings.Join(s.methods, " ") != row.methods || !strings.Contains(s.written, row.written) {
			t.Errorf("%s: %v wrote %q, with the error %v", name, s.methods, s.written, err)
		}
	}
}
