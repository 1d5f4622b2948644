package kubeapi

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
)

// Lists says how a Server pages, and counts what it has listed.
type Lists struct {
	// PageSize cuts a page short of the limit that its request asks for, as an API server may. 0 does not.
	PageSize int
	// TokensExpire refuses each token as too old, and offers another. An API server does so after a compaction.
	TokensExpire bool

	traffic map[string]Traffic
}

// Traffic is what the lists of one resource have cost.
type Traffic struct{ Requests, Objects int }

// TakeTraffic returns the traffic since the last call, by resource.
func (s *Server) TakeTraffic() map[string]Traffic {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.traffic
	s.traffic = nil
	return taken
}

// A token is the "namespace/name" after which its list continues. One that replaces an expired token has this prefix.
const offered = "offered:"

// list answers with one page. Later pages show the store as it is by then.
func (s *Server) list(w http.ResponseWriter, r *http.Request, at key) {
	limit, _ := strconv.Atoi(r.URL.Query().Get("limit")) // 0 if there is none
	token := r.URL.Query().Get("continue")
	after, renewed := strings.CutPrefix(token, offered)
	switch {
	case limit == 0 && r.UserAgent() == "ha-install":
		status(w, http.StatusBadRequest, "BadRequest", "the installer must not list "+at.resource+" without a limit")
		return
	case token != "" && s.TokensExpire && !renewed:
		reply(w, http.StatusGone, Object{
			"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": http.StatusGone, "reason": "Expired",
			"message": "the continue parameter is too old", "metadata": Object{"continue": offered + token},
		})
		return
	}
	keys := slices.DeleteFunc(s.selected(r, at), func(k key) bool { return k.path() <= after })
	metadata := Object{"resourceVersion": "1"}
	if s.PageSize > 0 {
		limit = min(limit, s.PageSize)
	}
	if limit > 0 && len(keys) > limit {
		keys = keys[:limit]
		metadata["continue"] = keys[limit-1].path()
	}
	items := []json.RawMessage{}
	for _, k := range keys {
		items = append(items, s.text(k))
	}
	s.countPage(at.resource, len(items))
	k := kinds[at.resource]
	reply(w, http.StatusOK, Object{"kind": k.kind + "List", "apiVersion": k.version, "metadata": metadata, "items": items})
}

func (l *Lists) countPage(resource string, objects int) {
	if l.traffic == nil {
		l.traffic = map[string]Traffic{}
	}
	before := l.traffic[resource]
	l.traffic[resource] = Traffic{before.Requests + 1, before.Objects + objects}
}

func (k key) path() string { return k.namespace + "/" + k.name }

// selected are the objects that a request chooses by label and field. A malformed selector is a fault of its sender's code.
func (s *Server) selected(r *http.Request, at key) (keys []key) {
	labelled, err := labels.Parse(r.URL.Query().Get("labelSelector"))
	if err != nil {
		panic(err)
	}
	fielded := fields.ParseSelectorOrDie(r.URL.Query().Get("fieldSelector"))
	for k, o := range s.objects {
		within := k.resource == at.resource && (at.namespace == "" || k.namespace == at.namespace)
		if within && fielded.Matches(fieldsOf(o)) && (labelled.Empty() || labelled.Matches(labelsOf(o))) {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, func(a, b key) int { return strings.Compare(a.path(), b.path()) })
	return keys
}

func labelsOf(o Object) labels.Set {
	stored, _ := o["metadata"].(Object)["labels"].(Object)
	set := labels.Set{}
	for name, value := range stored {
		set[name], _ = value.(string)
	}
	return set
}

// fieldsOf lets a selector name any field that is a string.
type fieldsOf Object

func (f fieldsOf) Has(string) bool { return true }

func (f fieldsOf) Get(path string) string { return field(f, path) }
