package addonsource

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// nameInBundle changes with the whole address, because a query may choose the version.
func nameInBundle(a inventory.Addon) string {
	return fmt.Sprintf("%s-%.6x", a.Name, sha256.Sum256(fmt.Appendln(nil, a.Repository, a.Source(), a.Version)))
}

// Download returns the file that was downloaded, and its name in a bundle. A local addon has none.
func (s *Source) Download() (name string, content []byte, err error) {
	if content = s.content; content == nil && s.IsURL() {
		content, err = usertext.ManifestLimit.ReadFile(s.path)
	}
	return nameInBundle(s.Addon), content, err
}

// NeededImages returns the images of the addon's containers and those that the inventory lists, as containerd names
// them. The warnings say why hosts may need a registry all the same.
func (s *Source) NeededImages(ctx context.Context) (images, warnings []string, err error) {
	r, err := s.Render(ctx, Target{})
	if err != nil && len(s.Images) == 0 {
		return nil, nil, fmt.Errorf("%w\nrun: if the chart needs a cluster to be rendered, list all its images in the addon's field images", err)
	} else if err != nil {
		warnings = append(warnings, "the bundle gets only the images that the inventory lists: "+err.Error())
	}
	var all []container
	for _, image := range s.Images {
		all = append(all, container{image, "IfNotPresent"})
	}
	for _, o := range slices.Concat(r.Before, r.Objects, r.After, r.Idle) {
		all = append(all, containersIn(o.Object)...)
	}
	for _, c := range all {
		name, err := reference.ParseDockerRef(c.image)
		if err != nil { // a custom resource may have a placeholder
			warnings = append(warnings, fmt.Sprintf("left out %q, which is not the name of an image", c.image))
			continue
		}
		if images = append(images, name.String()); c.alwaysPulled(name) {
			warnings = append(warnings, "a container always pulls "+c.image+", and cannot start without a registry; give it imagePullPolicy: IfNotPresent")
		}
	}
	slices.Sort(images)
	slices.Sort(warnings)
	return slices.Compact(images), slices.Compact(warnings), nil
}

type container struct{ image, pullPolicy string }

// alwaysPulled follows the API server's default for the tag latest. name has lost the tag if it has a digest.
func (c container) alwaysPulled(name reference.Named) bool {
	latest := strings.HasSuffix(name.String(), ":latest") || strings.Contains(c.image, ":latest@")
	return c.pullPolicy == "Always" || c.pullPolicy == "" && latest
}

// containersIn looks everywhere in a JSON value, because custom resources have pod templates too.
func containersIn(value any) (all []container) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			all = append(all, containersIn(item)...)
		}
	case map[string]any:
		for field, inner := range v {
			list, isList := inner.([]any)
			if !isList || field != "containers" && field != "initContainers" {
				all = append(all, containersIn(inner)...)
				continue
			}
			for _, item := range list {
				fields, _ := item.(map[string]any)
				policy, _ := fields["imagePullPolicy"].(string)
				if image, _ := fields["image"].(string); image != "" {
					all = append(all, container{image, policy})
				}
			}
		}
	}
	return all
}
