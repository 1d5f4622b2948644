package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

// hindrance is what keeps a deletion from finishing.
type hindrance struct {
	why     string
	command advice.Command // that ends it; zero if it ends with another hindrance
}

// refuseTerminating names what an object's deletion waits for.
func (r *objectRestore) refuseTerminating(ctx context.Context, live objects.Object) error {
	const shown = 20
	all := hindrancesOf(live)
	if live.Is(objects.Namespaces) {
		all = append(all, r.hindrancesIn(ctx, live)...)
	}
	why, commands := []string{"what is restored now would be deleted with it"}, []string(nil)
	for _, h := range all[:min(len(all), shown)] {
		why = append(why, h.why)
		if !h.command.IsZero() {
			commands = append(commands, h.command.String())
		}
	}
	if len(all) > shown {
		why = append(why, fmt.Sprintf("and %d more", len(all)-shown))
	}
	run := "wait until it is gone, then " + r.again()
	if len(commands) > 0 {
		run = "if it stays, repair the controller or node that it waits for; or skip their cleanup, which may leave things behind outside the cluster:\n       " +
			strings.Join(commands, "\n       ") + "\n     and once it is gone, " + r.again()
	}
	return &failure.ConflictError{What: live.String() + " is still being deleted", Why: strings.Join(why, "\n     "), Run: run}
}

// protections are finalizers that go once nothing uses the storage. Removing one by hand takes a volume from a running pod.
var protections = []string{"kubernetes.io/pvc-protection", "kubernetes.io/pv-protection"}

// hindrancesOf returns what an object in deletion waits for, if it tells.
func hindrancesOf(o objects.Object) []hindrance {
	name := o.Resource.GroupResource().String() + "/" + o.GetName()
	switch finalizers, node := o.GetFinalizers(), o.Text("spec", "nodeName"); {
	case len(finalizers) > 0:
		h := hindrance{why: fmt.Sprintf("%s waits for the finalizer %s", o, strings.Join(finalizers, ", "))}
		switch {
		case slices.ContainsFunc(finalizers, func(f string) bool { return slices.Contains(protections, f) }):
			h.why += ", until nothing uses it"
		case o.GetNamespace() == "":
			h.command = advice.New(`kubectl patch %s --type merge -p '{"metadata":{"finalizers":null}}'`, name)
		default:
			h.command = advice.New(`kubectl -n %s patch %s --type merge -p '{"metadata":{"finalizers":null}}'`, o.GetNamespace(), name)
		}
		return []hindrance{h}
	case o.Is("pods") && node != "":
		why := fmt.Sprintf("%s waits for the kubelet of %s; force its deletion only if that node is off", o, node)
		return []hindrance{{why, advice.New("kubectl -n %s delete %s --force", o.GetNamespace(), name)}}
	}
	return nil
}

// hindrancesIn returns what a namespace's contents wait for, and then what its status says. The status only counts the objects.
func (r *objectRestore) hindrancesIn(ctx context.Context, namespace objects.Object) []hindrance {
	kinds := slices.DeleteFunc(slices.Clone(r.Set.Kinds), func(k objects.Kind) bool { return !k.Namespaced || k.Version == "" })
	left, _ := parallel.Try(objectsAtOnce, kinds, func(k objects.Kind) (found []hindrance, _ error) {
		list, err := r.client.Resource(k.Resource()).Namespace(namespace.GetName()).List(ctx, metav1.ListOptions{})
		if apierrors.IsNotFound(err) {
			return nil, nil
		}
		if err != nil {
			return []hindrance{{why: fmt.Sprintf("its %s cannot be listed: %v", k.Resource().GroupResource(), err)}}, nil
		}
		for _, item := range list.Items {
			if item.GetDeletionTimestamp() != nil {
				found = append(found, hindrancesOf(objects.Object{Unstructured: &item, Resource: k.Resource()})...)
			}
		}
		return found, nil
	})
	all := slices.Concat(left...)
	conditions, _, _ := unstructured.NestedSlice(namespace.Object, "status", "conditions")
	for _, c := range conditions {
		condition, _ := c.(map[string]any)
		if condition["status"] != string(corev1.ConditionTrue) {
			continue
		}
		all = append(all, hindrance{why: fmt.Sprint("its status says: ", condition["message"])})
		if condition["type"] == string(corev1.NamespaceDeletionDiscoveryFailure) {
			all = append(all, r.unavailableAPIs(ctx)...)
		}
	}
	return all
}

// unavailableAPIs hold up every namespace, also the one in which their own pods ran.
func (r *objectRestore) unavailableAPIs(ctx context.Context) (all []hindrance) {
	down, _ := admission.UnavailableAPIs(ctx, r.api) // the namespace's status names them too
	for _, api := range down {
		command, _ := api.Advice()
		all = append(all, hindrance{api.String(), command})
	}
	return all
}
