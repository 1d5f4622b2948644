package addonsource

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/kube"
)

// Target is what a chart may ask about the cluster.
type Target struct {
	APIs    []string // "apps/v1", "apps/v1/Deployment"
	Upgrade bool     // the addon is installed already
}

// Rendered are an addon's objects, each list in order. Before and After are the hooks that are due.
// Hooks for deleting, rolling back and testing are in no list.
type Rendered struct {
	Before, Objects, After []*unstructured.Unstructured
	// Idle are the hooks of an install during an upgrade, and those of an upgrade during an install.
	Idle []*unstructured.Unstructured
}

// Render returns the objects. All have a namespace; the API server drops it where it does not belong.
func (s *Source) Render(ctx context.Context, to Target) (r Rendered, err error) {
	all := s.objects
	if s.Chart != "" {
		if all, err = s.template(ctx, to); err != nil {
			return r, err
		}
	}
	event := "install"
	if to.Upgrade {
		event = "upgrade"
	}
	for _, o := range WithoutUnusedHooks(all) {
		o = o.DeepCopy()
		o.SetNamespace(cmp.Or(o.GetNamespace(), s.Namespace, metav1.NamespaceDefault))
		events := annotated(o, hookAnnotation)
		before, after := slices.Contains(events, "pre-"+event), slices.Contains(events, "post-"+event)
		if before {
			r.Before = append(r.Before, o)
		}
		if after {
			r.After = append(r.After, o)
		}
		switch {
		case before || after:
		case len(events) == 0, s.Chart == "" && slices.Contains(events, definitionHook):
			r.Objects = append(r.Objects, o)
		default:
			r.Idle = append(r.Idle, o)
		}
	}
	for _, list := range [][]*unstructured.Unstructured{r.Before, r.Objects, r.After} {
		slices.SortStableFunc(list, func(a, b *unstructured.Unstructured) int { return cmp.Or(weight(a)-weight(b), rank(a)-rank(b)) })
	}
	return r, nil
}

const (
	hookAnnotation = "helm.sh/hook"
	definitionHook = "crd-install" // of Helm 2. Later versions skip it in a chart, but a manifest needs its definitions.
)

// WithoutUnusedHooks leaves out the Helm hooks that are for neither an install nor an upgrade.
// The output of helm template has them all, and a pre-delete Job would remove what was just installed.
func WithoutUnusedHooks(objects []*unstructured.Unstructured) []*unstructured.Unstructured {
	used := func(event string) bool {
		return slices.Contains([]string{"pre-install", "post-install", "pre-upgrade", "post-upgrade", definitionHook}, event)
	}
	return slices.DeleteFunc(slices.Clone(objects), func(o *unstructured.Unstructured) bool {
		events := annotated(o, hookAnnotation)
		return len(events) > 0 && !slices.ContainsFunc(events, used)
	})
}

// annotated returns the items of an annotation that is a list. Like Helm, it ignores their case.
func annotated(o *unstructured.Unstructured, name string) []string {
	list, _, _ := unstructured.NestedString(o.Object, "metadata", "annotations", name)
	return strings.Fields(strings.ReplaceAll(strings.ToLower(list), ",", " "))
}

// DeletedOnSuccess reports whether a hook goes once all hooks of its list have succeeded.
func DeletedOnSuccess(hook *unstructured.Unstructured) bool {
	return slices.Contains(annotated(hook, "helm.sh/hook-delete-policy"), "hook-succeeded")
}

func weight(o *unstructured.Unstructured) int {
	n, _ := strconv.Atoi(o.GetAnnotations()["helm.sh/hook-weight"]) // 0 by default
	return n
}

// rank puts first what other objects need in order to be created, and last what could reject them.
func rank(o *unstructured.Unstructured) int {
	switch o.GetKind() {
	case "Namespace", "CustomResourceDefinition":
		return 0
	case "ServiceAccount", "Secret", "ConfigMap", "ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding", "PriorityClass":
		return 1
	case "ValidatingWebhookConfiguration", "MutatingWebhookConfiguration", "APIService":
		return 3
	}
	return 2
}

// template runs the operator's helm, which contacts no cluster. Values may be secret, so they are no arguments.
func (s *Source) template(ctx context.Context, to Target) ([]*unstructured.Unstructured, error) {
	inline, err := json.Marshal(s.Values)
	if err != nil {
		return nil, err
	}
	args := []string{
		"template", s.Name, s.path, "--namespace", cmp.Or(s.Namespace, metav1.NamespaceDefault), "--include-crds", "--skip-tests",
		"--kube-version", s.kubernetes, "--is-upgrade=" + strconv.FormatBool(to.Upgrade),
	}
	for _, api := range to.APIs {
		args = append(args, "--api-versions", api)
	}
	if s.valuesPath != "" {
		args = append(args, "--values", s.valuesPath)
	}
	var complaints bytes.Buffer
	helm := exec.CommandContext(ctx, "helm", append(args, "--values", "-")...)
	helm.Stdin, helm.Stderr = bytes.NewReader(inline), &complaints
	out, err := helm.Output()
	if err != nil {
		return nil, fmt.Errorf("helm cannot render %s: %w\n%s", s.Location(), err, bytes.TrimSpace(complaints.Bytes()))
	}
	return kube.Decode(out)
}
