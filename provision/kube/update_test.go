package kube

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
	upper := EditKey("key", func(old []byte) ([]byte, error) { return bytes.ToUpper(old), nil })
	keep := EditKey("key", func([]byte) ([]byte, error) { return nil, nil })
	broken := EditKey("key", func([]byte) ([]byte, error) { return []byte("half"), io.ErrUnexpectedEOF })
	annotate := func(cm *corev1.ConfigMap) error { cm.Annotations = map[string]string{"a": "noted"}; return nil }
	is := func(want error) func(error) bool { return func(err error) bool { return errors.Is(err, want) } }
	for name, row := range map[string]struct {
		change           ConfigMapEdit
		statuses         []int
		methods, written string
		err              func(error) bool
	}{
		"a new value":          {ConfigMapEdit{Edit: upper}, []int{200, 200}, "GET PUT", "OLD", is(nil)},
		"a new annotation":     {ConfigMapEdit{Edit: annotate}, []int{200, 200}, "GET PUT", "noted", is(nil)},
		"no change":            {ConfigMapEdit{Edit: keep}, []int{200}, "GET", "", is(nil)},
		"a conflict":           {ConfigMapEdit{Edit: upper}, []int{200, 409, 200, 200}, "GET PUT GET PUT", "OLD", is(nil)},
		"a failed edit":        {ConfigMapEdit{Edit: broken}, []int{200}, "GET", "", is(io.ErrUnexpectedEOF)},
		"missing":              {ConfigMapEdit{Edit: upper}, []int{404}, "GET", "", apierrors.IsNotFound},
		"missing and optional": {ConfigMapEdit{Edit: upper, Optional: true}, []int{404}, "GET", "", is(nil)},
		"the read times out":   {ConfigMapEdit{Edit: upper}, []int{timesOut}, "GET", "", is(context.DeadlineExceeded)},
		"the write times out":  {ConfigMapEdit{Edit: upper}, []int{200, timesOut}, "GET PUT", "", is(context.DeadlineExceeded)},
	} {
		s := &server{statuses: row.statuses}
		row.change.Namespace, row.change.Name = "n", "m"
		err := EditConfigMaps(t.Context(), kubernetes.NewForConfigOrDie(&rest.Config{Transport: s}), row.change)
		if !row.err(err) || strings.Join(s.methods, " ") != row.methods || !strings.Contains(s.written, row.written) {
			t.Errorf("%s: %v wrote %q, with the error %v", name, s.methods, s.written, err)
		}
	}
}
