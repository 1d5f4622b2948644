package addons

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/dependents"
)

// State is an addon as the cluster has it.
type State struct {
	Name    string `json:"name"`
	Objects int    `json:"objects"`
	// Release is "NAMESPACE/NAME" of a chart's Helm release. Revision and Status are those of its last revision.
	Release  string `json:"release,omitempty"`
	Revision int    `json:"revision,omitempty"`
	Status   string `json:"status,omitempty"`
	// Trouble says what is wrong, or why that is not known. It is empty for a healthy addon.
	Trouble string `json:"trouble,omitempty"`
}

// States returns the state of each addon by the time that ctx ends. It reads no manifest and no chart.
func States(ctx context.Context, client *kube.Client, listed []inventory.Addon) []State {
	if len(listed) == 0 {
		return nil
	}
	unchecked := func(err error) []State {
		all := make([]State, len(listed))
		for i, a := range listed {
			all[i] = State{Name: a.Name, Trouble: notChecked(err)}
		}
		return all
	}
	c, err := read(ctx, client)
	if err != nil {
		return unchecked(err)
	}
	discovered := make(chan error, 1)
	go func() { // discovery takes no context
		_, err := c.mapper.RESTMapping(schema.GroupKind{Kind: "Pod"})
		discovered <- err
	}()
	select {
	case err = <-discovered:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return unchecked(err)
	}
	return parallel.Map(listed, func(a inventory.Addon) State { return c.stateOf(ctx, a.Name) })
}

func notChecked(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "it was not checked: no answer in time"
	}
	return "it was not checked: " + firstLine(err)
}

func firstLine(err error) string {
	first, _, _ := strings.Cut(err.Error(), "\n")
	return first
}

func (c *cluster) stateOf(ctx context.Context, addon string) State {
	r, recorded := c.records[addon]
	s := State{Name: addon, Objects: len(r.Objects)}
	last := c.revisions.Of(r.Release.Namespace, addon).Last()
	if last.Number > 0 {
		s.Release, s.Revision, s.Status = last.Namespace+"/"+addon, last.Number, last.Status
	}
	switch s.Trouble = c.firstUnhealthy(ctx, r); {
	case s.Trouble != "":
	case !recorded:
		s.Trouble = "it is not installed; apply installs it"
	case r.Digest == "":
		s.Trouble = "the last apply has not finished it"
	case r.Release.Revision > 0 && (!r.Release.finished(last) || !last.Deployed()):
		s.Trouble = "its Helm release has changed since the last apply, which the next apply undoes"
	}
	return s
}

// firstUnhealthy reads only the objects that can be unhealthy, or show a change by hand. It leaves out
// definitions, which may have megabytes.
func (c *cluster) firstUnhealthy(ctx context.Context, r record) string {
	refs := slices.DeleteFunc(slices.Clone(r.Objects), func(o ref) bool {
		if o.Kind == definitionKind {
			return true
		}
		return r.Fields[o.String()] == "" && o.Group != appsv1.GroupName && !dependents.IsCustom(o.Group) && !slices.Contains([]string{"Job", "Pod", "Service", "APIService"}, o.Kind)
	})
	live, err := c.liveObjects(ctx, refs)
	if err != nil {
		return notChecked(err)
	}
	w := &healthWait{installation: &installation{cluster: c}, definitions: map[schema.GroupVersionKind]dependents.Definition{}}
	for i, o := range live {
		if o == nil && refs[i].Kind == "Job" { // it may expire
			continue
		} else if o == nil {
			return fmt.Sprintf("%s: it is missing", refs[i])
		}
		if r.Digest != "" && c.changedByHand(r, refs[i], o) {
			return kube.ObjectName(o) + ": it was changed by hand, which the next apply undoes"
		}
		if lost, err := c.lostAutoscaler(ctx, r, refs[i], o); err != nil {
			return notChecked(err)
		} else if lost {
			return kube.ObjectName(o) + ": its autoscaler is gone, so the next apply gives it the addon's replicas"
		}
		definition, err := w.definition(ctx, o)
		if err != nil {
			return notChecked(err)
		}
		if err := healthy(o, definition); err != nil && !errors.Is(err, errMayGetStatus) {
			return kube.ObjectName(o) + ": " + firstLine(err)
		}
	}
	return ""
}
