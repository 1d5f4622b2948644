package paging_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/provision/kube/paging"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// server answers with Kubernetes' own serializers. A token is the index of the next page.
type server struct {
	media   string
	pages   [][]string // the names of pods
	delay   time.Duration
	refuse  map[string]metav1.Status // by token; each once
	queries []string
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	s.queries = append(s.queries, r.URL.RawQuery)
	select {
	case <-time.After(s.delay):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	token := r.URL.Query().Get("continue")
	if status, refused := s.refuse[token]; refused {
		delete(s.refuse, token)
		return s.answer(int(status.Code), &status)
	}
	at, _ := strconv.Atoi(strings.TrimPrefix(token, "newer-")) // 0 without a token
	list := &corev1.PodList{}
	for _, name := range s.pages[at] {
		list.Items = append(list.Items, corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"continue": "x"}}})
	}
	if at+1 < len(s.pages) {
		list.Continue = strconv.Itoa(at + 1)
	}
	return s.answer(http.StatusOK, list)
}

func (s *server) answer(code int, o runtime.Object) (*http.Response, error) {
	info, _ := runtime.SerializerInfoForMediaType(scheme.Codecs.SupportedMediaTypes(), s.media)
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", s.media)
	w.WriteHeader(code)
	err := scheme.Codecs.EncoderForVersion(info.Serializer, corev1.SchemeGroupVersion).Encode(o, w)
	return w.Result(), err
}

func (s *server) list(t *testing.T, o metav1.ListOptions) (names []string, next string, _ error) {
	t.Helper()
	config := &rest.Config{Host: "http://api.invalid", Transport: s, Timeout: 10 * time.Second, QPS: -1}
	paging.Enable(config)
	client, err := typed.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	list, err := client.Pods("shop").List(t.Context(), o)
	if err != nil {
		return nil, "", err
	}
	for _, p := range list.Items {
		names = append(names, p.Name)
	}
	return names, list.Continue, nil
}

var encodings = []string{runtime.ContentTypeJSON, runtime.ContentTypeProtobuf}

func TestAnySplitIntoPagesGivesTheSameList(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		pages := make([][]string, 1+random.IntN(5))
		for i := range pages {
			for j := range random.IntN(4) { // a page may be empty, and still have a successor
				pages[i] = append(pages[i], fmt.Sprint("pod-", i, "-", j))
			}
		}
		for _, media := range encodings {
			s := &server{media: media, pages: pages}
			names, next, err := s.list(t, metav1.ListOptions{})
			if err != nil || next != "" || !slices.Equal(names, slices.Concat(pages...)) || len(s.queries) != len(pages) {
				t.Fatalf("seed %d, %s: %q, token %q, %v after %q; want %q", seed, media, names, next, err, s.queries, pages)
			}
		}
	}
}

func TestTheRequestsOfAList(t *testing.T) {
	gone := func(offered string) map[string]metav1.Status {
		status := apierrors.NewResourceExpired("the provided continue parameter is too old").Status()
		status.Continue = offered
		return map[string]metav1.Status{"1": status}
	}
	forbidden := apierrors.NewForbidden(corev1.Resource("pods"), "", errors.New("no more")).Status()
	for name, row := range map[string]struct {
		options  metav1.ListOptions
		refuse   func() map[string]metav1.Status
		want     string
		requests []string
	}{
		"later pages keep the selector, and drop the revision": {
			options: metav1.ListOptions{LabelSelector: "a", ResourceVersion: "7"}, want: "a b",
			requests: []string{"labelSelector=a&limit=500&resourceVersion=7", "continue=1&labelSelector=a&limit=500"},
		},
		"a caller's limit gets one page": {options: metav1.ListOptions{Limit: 1}, want: "a", requests: []string{"limit=1"}},
		"an expired token gives way to the offered one": {
			refuse: func() map[string]metav1.Status { return gone("newer-1") }, want: "a b",
			requests: []string{"limit=500", "continue=1&limit=500", "continue=newer-1&limit=500"},
		},
		"so does that of a caller's own loop": {
			options: metav1.ListOptions{Limit: 1, Continue: "1"}, refuse: func() map[string]metav1.Status { return gone("newer-1") }, want: "b",
			requests: []string{"continue=1&limit=1", "continue=newer-1&limit=1"},
		},
		"without an offer, the list begins again": {
			refuse: func() map[string]metav1.Status { return gone("") }, want: "a b",
			requests: []string{"limit=500", "continue=1&limit=500", "limit=500", "continue=1&limit=500"},
		},
		"a refused page fails the whole list": {
			refuse: func() map[string]metav1.Status { return map[string]metav1.Status{"1": forbidden} }, want: "pods is forbidden: no more",
			requests: []string{"limit=500", "continue=1&limit=500"},
		},
	} {
		for _, media := range encodings {
			s := &server{media: media, pages: [][]string{{"a"}, {"b"}}}
			if row.refuse != nil {
				s.refuse = row.refuse()
			}
			names, _, err := s.list(t, row.options)
			got := strings.Join(names, " ")
			if err != nil {
				got = err.Error()
			}
			if want := strings.Join(row.requests, "&timeout=10s ") + "&timeout=10s"; got != row.want || strings.Join(s.queries, " ") != want {
				t.Errorf("%s, %s: %q after %q", name, media, got, s.queries)
			}
		}
	}
}

func TestTheTimeoutBoundsEachPage(t *testing.T) {
	fakeclock.Run(t, func(t *testing.T) {
		s := &server{media: runtime.ContentTypeProtobuf, pages: [][]string{{"a"}, {"b"}, {"c"}}, delay: 9 * time.Second}
		if names, _, err := s.list(t, metav1.ListOptions{}); err != nil || len(names) != 3 {
			t.Errorf("three slow pages: %q, %v", names, err)
		}
		s.delay = 11 * time.Second
		if _, _, err := s.list(t, metav1.ListOptions{}); !errors.Is(err, context.DeadlineExceeded) || strings.Count(err.Error(), "api.invalid") != 1 {
			t.Errorf("a page that stalls: %v", err)
		}
	})
}
