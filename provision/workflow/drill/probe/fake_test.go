package probe_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"
)

// fakeAPI keeps ConfigMaps and misbehaves when told. Requests that it does not
// know fail the test. It has no socket, so that tests run on the fake clock, whatever the machine's load.
type fakeAPI struct {
	t      *testing.T
	server *httptest.Server
	port   *bufconn.Listener

	mu          sync.Mutex
	objects     map[string]corev1.ConfigMap
	revision    int
	connections int
	// behave is asked for the write of number n and returns how it ends.
	behave func(n int) behaviour
	writes int
	lists  int
	gets   int
	// hangGets are the reads that get no answer.
	hangGets []int
	// failLists makes the first lists answer 503.
	failLists int
	// failRemovals makes the first removals answer 500.
	failRemovals int
	// cutRemovals, is the number of objects after which each removal aborts; 0 means never.
	cutRemovals int
	// removalTakes is how long each removal takes.
	removalTakes time.Duration
	// copies is the number of extra objects stored with each write, to create many quickly.
	copies   int
	removals int
	// removing are the removals under way, mostRemoving the most there were at a time.
	removing, mostRemoving int
}

type behaviour int

const (
	store       behaviour = iota
	unavailable           // 503 with Retry-After
	hang                  // no answer
	forget                // acknowledge without storing
	goBack                // store, and answer with an old resourceVersion
)

func newFakeAPI(t *testing.T, behave func(n int) behaviour) *fakeAPI {
	f := &fakeAPI{t: t, objects: map[string]corev1.ConfigMap{}, revision: 100, behave: behave}
	f.port = bufconn.Listen(1 << 16)
	f.server = &httptest.Server{Listener: f.port, EnableHTTP2: true, Config: &http.Server{Handler: http.HandlerFunc(f.serve)}}
	f.server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			f.mu.Lock()
			f.connections++
			f.mu.Unlock()
		}
	}
	f.server.StartTLS()
	t.Cleanup(func() {
		f.server.Close()
		time.Sleep(time.Minute) // the clients' goroutines must end with the bubble
	})
	return f
}

// now changes how later writes behave.
func (f *fakeAPI) now(behave func(n int) behaviour) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.behave = behave
}

func (f *fakeAPI) rest() *rest.Config {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return f.port.DialContext(ctx) }
	return &rest.Config{Host: "https://127.0.0.1:6443", Dial: dial, BearerToken: "token", TLSClientConfig: rest.TLSClientConfig{CAData: pemOf(f.server)}}
}

func (f *fakeAPI) serve(w http.ResponseWriter, r *http.Request) {
	time.Sleep(time.Millisecond) // or a request would take no time at all
	const collection = "/api/v1/namespaces/default/configmaps"
	if name, one := strings.CutPrefix(r.URL.Path, collection+"/"); one && r.Method == http.MethodGet {
		f.get(w, r, name)
		return
	}
	if r.URL.Path != collection || r.Header.Get("Authorization") != "Bearer token" {
		f.t.Errorf("unexpected request: %s %s", r.Method, r.URL)
		w.WriteHeader(http.StatusNotFound)
		return
	}
	switch r.Method {
	case http.MethodPost:
		f.create(w, r)
	case http.MethodGet:
		f.list(w, r)
	case http.MethodDelete:
		f.remove(w, r)
	default:
		f.t.Errorf("unexpected request: %s %s", r.Method, r.URL)
	}
}

// remove deletes as many of a probe's objects as the request allows.
func (f *fakeAPI) remove(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removing++
	f.mostRemoving = max(f.mostRemoving, f.removing)
	f.mu.Unlock()
	time.Sleep(f.removalTakes)
	f.mu.Lock()
	f.removing--
	f.removals++
	if f.removals <= f.failRemovals {
		answer(w, http.StatusInternalServerError, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure, Code: 500, Message: "etcdserver: request timed out"})
		return
	}
	limit, err := strconv.Atoi(r.URL.Query().Get("limit"))
	if err != nil {
		f.t.Errorf("a removal without a limit: an API server would give it up half way: %s", r.URL)
	}
	all := f.selected(r)
	if f.cutRemovals > 0 && min(limit, len(all)) > f.cutRemovals {
		for _, o := range all[:f.cutRemovals] {
			delete(f.objects, o.Name)
		}
		answer(w, http.StatusGatewayTimeout, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure, Reason: metav1.StatusReasonTimeout, Code: 504, Message: "request did not complete within the allotted timeout"})
		return
	}
	for _, o := range all[:min(limit, len(all))] {
		delete(f.objects, o.Name)
	}
	answer(w, http.StatusOK, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusSuccess})
}

// selected are the objects that a request's label selects, in the order of their names.
func (f *fakeAPI) selected(r *http.Request) (out []corev1.ConfigMap) {
	selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
	if err != nil {
		f.t.Errorf("%s: %v", r.URL, err)
		return nil
	}
	for _, o := range f.objects {
		if selector.Matches(labels.Set(o.Labels)) {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, func(a, b corev1.ConfigMap) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func (f *fakeAPI) create(w http.ResponseWriter, r *http.Request) {
	var object corev1.ConfigMap
	if err := json.NewDecoder(r.Body).Decode(&object); err != nil {
		f.t.Errorf("write: %v", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writes++
	n, err := strconv.Atoi(object.Data["counter"])
	if err != nil {
		f.t.Errorf("write: %v", err)
	}
	how := f.behave(n)
	f.revision++
	object.ResourceVersion = fmt.Sprint(f.revision)
	switch how {
	case unavailable:
		w.Header().Set("Retry-After", "1")
		answer(w, http.StatusServiceUnavailable, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure, Code: 503, Message: "starting"})
		return
	case hang:
		f.mu.Unlock()
		select {
		case <-r.Context().Done():
		case <-time.After(5 * time.Second):
		}
		f.mu.Lock()
		return
	case goBack:
		object.ResourceVersion = "7"
	}
	if how != forget {
		f.objects[object.Name] = object
	}
	for i := range f.copies {
		object := object
		object.Name += fmt.Sprintf("-copy-%d", i)
		f.objects[object.Name] = object
	}
	answer(w, http.StatusCreated, object)
}

func (f *fakeAPI) get(w http.ResponseWriter, r *http.Request, name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gets++
	object, found := f.objects[name]
	if slices.Contains(f.hangGets, f.gets) {
		f.mu.Unlock()
		select {
		case <-r.Context().Done():
		case <-time.After(5 * time.Second):
		}
		f.mu.Lock()
		return
	}
	if !found {
		answer(w, http.StatusNotFound, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure, Reason: metav1.StatusReasonNotFound, Code: 404, Message: "not found"})
		return
	}
	answer(w, http.StatusOK, object)
}

func (f *fakeAPI) list(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lists++
	if f.lists <= f.failLists {
		answer(w, http.StatusForbidden, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure, Code: 403, Message: "not yet"})
		return
	}
	out := corev1.ConfigMapList{Items: f.selected(r)}
	if r.URL.Query().Get("limit") == "1" && len(out.Items) > 1 { // other pages are large enough here
		out.Items = out.Items[:1]
	}
	answer(w, http.StatusOK, out)
}

func answer(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body)
}
