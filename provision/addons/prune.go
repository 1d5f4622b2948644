package addons

import (
	"context"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/addonsource"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/timing"
)

// holdsData reports whether deleting an object of that kind would delete more than the addon.
func holdsData(kind string) bool {
	return slices.Contains([]string{"Namespace", "CustomResourceDefinition", "PersistentVolumeClaim", "PersistentVolume"}, kind)
}

// leftovers are what the inventory's addons no longer have.
type leftovers struct {
	*cluster
	listed       func(addon string) bool
	addons       []string // whose records change
	doomed, kept []*unstructured.Unstructured
}

func findLeftovers(ctx context.Context, k *node.Kit) (l leftovers, err error) {
	if l.cluster, err = open(ctx, k.Session); err != nil {
		return l, err
	}
	l.listed = func(addon string) bool {
		return slices.ContainsFunc(k.Addons, func(a *addonsource.Source) bool { return a.Name == addon })
	}
	var wanted, unwanted, found []ref
	for _, name := range slices.Sorted(maps.Keys(l.records)) {
		r := l.records[name]
		found = append(found, r.Found...)
		if l.listed(name) {
			wanted = append(wanted, r.Objects...)
		} else {
			r.replaceObjects(nil)
		}
		if unwanted = append(unwanted, r.Dropped...); len(r.Dropped) > 0 || !l.listed(name) {
			l.addons = append(l.addons, name)
		}
	}
	if len(unwanted) == 0 {
		return l, nil
	}
	live, err := l.liveObjects(ctx, slices.Concat(wanted, unwanted))
	seen := map[string]bool{} // an object may have moved to another addon
	for i, o := range live {
		if o == nil {
			continue
		}
		name := o.GroupVersionKind().Group + " " + kube.ObjectName(o)
		switch {
		case i < len(wanted) || seen[name]:
		case slices.Contains(found, unwanted[i-len(wanted)]), holdsData(o.GetKind()), o.GetAnnotations()["helm.sh/resource-policy"] == "keep":
			l.kept = append(l.kept, o)
		default:
			l.doomed = append(l.doomed, o)
		}
		seen[name] = true
	}
	slices.Reverse(l.doomed)
	return l, err
}

// remove deletes custom resources first, while the controllers that release them still run.
func (l leftovers) remove(ctx context.Context) error {
	var custom, builtIn []ref
	for _, r := range refsTo(l.doomed) {
		if strings.Contains(r.Group, ".") && !strings.HasSuffix(r.Group, ".k8s.io") {
			custom = append(custom, r)
		} else {
			builtIn = append(builtIn, r)
		}
	}
	for _, refs := range [][]ref{custom, builtIn} {
		if err := l.deleteAndAwait(ctx, refs); err != nil {
			return err
		}
	}
	for _, o := range l.kept {
		phase.Tell(ctx, "kept "+kube.ObjectName(o)+", which no addon has any more: it may hold data, or was there before")
	}
	for _, name := range l.addons {
		var err error
		if r := l.records[name]; l.listed(name) {
			r.Dropped = nil
			err = l.save(ctx, name, r)
		} else {
			err = l.CoreV1().Secrets(metav1.NamespaceSystem).Delete(ctx, recordPrefix+name, metav1.DeleteOptions{})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func prune(k *node.Kit) phase.Phase {
	p := phase.Phase{
		Name: "prune-addons", After: []string{"init"},
		Done: func(ctx context.Context) (bool, error) {
			l, err := findLeftovers(ctx, k)
			return len(l.addons) == 0, err
		},
		Do: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
			defer cancel()
			l, err := findLeftovers(ctx, k)
			if err != nil {
				return err
			}
			return l.remove(ctx)
		},
		Explain: func(ctx context.Context) (changes []phase.Change, err error) {
			l, err := findLeftovers(ctx, k)
			for _, o := range l.doomed {
				changes = append(changes, phase.Change{Kind: phase.ChangeClean, Name: kube.ObjectName(o), Text: "is deleted"})
			}
			return changes, err
		},
	}
	for _, a := range k.Addons {
		p.After = append(p.After, "addon-"+a.Name)
	}
	p.Foresee = func(ctx context.Context, pending []string) (phase.State, []phase.Change, error) {
		if !k.Established {
			return phase.AlreadyDone, nil, nil
		}
		known, err := p.Explain(ctx)
		return phase.NotKnown, append(known, phase.Change{Kind: phase.ChangeClean, Name: "objects that a changed addon no longer has", Text: "are deleted"}), err
	}
	return p
}
