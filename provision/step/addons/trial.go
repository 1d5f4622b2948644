package addons

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/dependents"
	"github.com/ha-install/ha-install/provision/software/addonsource"
)

const definitionKind = "CustomResourceDefinition"

// rejection is an object that the API server would not take.
type rejection struct {
	object *unstructured.Unstructured
	live   bool
	why    string // names the fields, and quotes no value
}

// wanted returns the objects as an install applies them, without its hooks.
func (in *installation) wanted(ctx context.Context, rendered addonsource.Rendered) ([]*unstructured.Unstructured, error) {
	objects := slices.Clone(marked(rendered))
	scalable := slices.DeleteFunc(slices.Clone(objects), func(o *unstructured.Unstructured) bool {
		_, states, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "replicas")
		return !states
	})
	live, err := in.liveObjects(ctx, refsTo(scalable))
	for n, o := range live {
		if o == nil {
			continue
		}
		leaves, err := in.leavesReplicas(ctx, o, scalable[n], refsTo(objects))
		if err != nil {
			return nil, err
		}
		if leaves {
			without := scalable[n].DeepCopy()
			unstructured.RemoveNestedField(without.Object, "spec", "replicas")
			objects[slices.Index(objects, scalable[n])] = without
		}
	}
	return objects, err
}

// try finds out by a dry run what the objects meet in the cluster. Any other error than a rejection is left
// to the install: an earlier step may bring the namespace, the kind or the webhook.
func (in *installation) try(ctx context.Context, rendered addonsource.Rendered, i *impact) error {
	objects, err := in.wanted(ctx, rendered)
	if err != nil {
		return err
	}
	for n, trial := range in.Try(ctx, objects) {
		o, why := objects[n], whyRejected(trial.Err)
		if trial.Live != nil {
			i.met = append(i.met, meeting{refTo(o), trial.Live})
		}
		if o.GetKind() == definitionKind && trial.Differs() {
			i.redefines = true
			if err := in.findDroppedFields(ctx, trial.Live, o, i); err != nil {
				return err
			}
		}
		switch {
		case why == "":
		case o.GetKind() == "Job" && trial.Live != nil && hasEnded(trial.Live):
			i.remade, i.deleted = append(i.remade, refTo(o)), append(i.deleted, trial.Live)
		case !in.helmHasFields(): // else the install takes them first, which may settle it
			i.rejected = append(i.rejected, rejection{o, trial.Live != nil, why})
		}
	}
	return ctx.Err()
}

func hasEnded(job *unstructured.Unstructured) bool {
	err := finished(job)
	return err == nil || errors.Is(err, errFailedRun)
}

// whyRejected returns "" unless the object itself is at fault. The server's own message has the whole value.
func whyRejected(err error) string {
	var refusal apierrors.APIStatus
	if !errors.As(err, &refusal) {
		return ""
	}
	status := refusal.Status()
	if _, field, unknown := strings.Cut(status.Message, "): ."); unknown && strings.HasSuffix(field, ": field not declared in schema") {
		return strings.TrimSuffix(field, ": field not declared in schema") + ": the kind has no such field"
	}
	if !apierrors.IsInvalid(err) || status.Details == nil {
		return ""
	}
	var all []string
	for _, cause := range status.Details.Causes {
		// A policy may be changed by this run, and another Service may give its port up.
		if cause.Field != "" && !strings.Contains(cause.Message, "already allocated") {
			all = append(all, cause.Field+": "+withoutValue(cause.Message))
		}
	}
	return strings.Join(all, "; ")
}

// withoutValue cuts the value out of a message of the form "Invalid value: VALUE: what is wrong".
func withoutValue(message string) string {
	kind, rest, _ := strings.Cut(message, ": ")
	if !strings.HasSuffix(kind, " value") || kind == "Required value" {
		return message
	}
	depth, quoted := 0, false
	for i := 0; i < len(rest); i++ {
		switch c := rest[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		case depth == 0 && strings.HasPrefix(rest[i:], ": "):
			return rest[i+2:]
		}
	}
	return kind
}

// refuseRejected returns one error for all rejected objects. A custom resource is judged only if no definition changes.
func refuseRejected(impacts ...*impact) error {
	redefines := slices.ContainsFunc(impacts, func(i *impact) bool { return i.redefines })
	var reasons, deletions []string
	for _, i := range impacts {
		for _, r := range i.rejected {
			if redefines && dependents.IsCustom(r.object.GroupVersionKind().Group) {
				continue
			}
			reasons = append(reasons, fmt.Sprintf("addon %s: %s: %s", i.addon, kube.ObjectName(r.object), r.why))
			if r.live && !holdsData(r.object.GetKind()) && (strings.Contains(r.why, "immutable") || strings.Contains(r.why, "Forbidden")) {
				deletions = append(deletions, fmt.Sprintf("kubectl -n %s delete --cascade=orphan %s/%s", r.object.GetNamespace(), strings.ToLower(r.object.GetKind()), r.object.GetName()))
			}
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	run := "correct the addon, then the same command again"
	if len(deletions) > 0 {
		run += "\n     or have apply create the object anew, while its pods run on: " + strings.Join(deletions, "; ")
	}
	return &failure.ConflictError{What: "the API server would reject objects of an addon", Why: strings.Join(reasons, "\n     "), Run: run}
}
