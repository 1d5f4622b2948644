package inputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

func addonLoader(s *session.Session) addonsource.Loader {
	return addonsource.Loader{Kubernetes: s.Cluster.Spec.Kubernetes.Version, Path: s.Path}
}

// Addons reads the inventory's addons. It downloads those that the bundle lacks.
func Addons(ctx context.Context, s *session.Session) (all []*addonsource.Source, err error) {
	loader := addonLoader(s)
	if slices.ContainsFunc(s.Cluster.Spec.Addons, inventory.Addon.IsURL) {
		if loader.Bundle, err = OpenBundle(s); err != nil {
			return nil, err
		}
	}
	if loader.Bundle != nil {
		defer func() { _ = loader.Bundle.Close() }() // it was only read
	}
	return loadAddons(ctx, s, loader)
}

func loadAddons(ctx context.Context, s *session.Session, loader addonsource.Loader) (all []*addonsource.Source, err error) {
	if len(s.Cluster.Spec.Addons) == 0 {
		return nil, nil
	}
	if loader.Downloads, err = addonDownloads(); err != nil {
		return nil, err
	}
	if cache, err := upstream.CacheDir(); err == nil {
		loader.Entries = filepath.Join(cache, "index-entries")
	}
	if all, err = loader.LoadAll(ctx, s.Cluster.Spec.Addons); err == nil {
		return all, checkSchemas(s.Cluster, all)
	}
	if ctx.Err() != nil {
		return nil, err
	}
	absent, wrong := CheckAddons(s) // it knows the lines of the inventory
	return nil, cmp.Or(inventory.Join(append(absent, wrong...)...), err)
}

// checkSchemas leaves to the rendering what it cannot decide.
func checkSchemas(c *inventory.Cluster, addons []*addonsource.Source) error {
	var wrong []inventory.Issue
	for i, a := range addons {
		issues, _ := a.SchemaIssues(c, fmt.Sprintf("spec.addons[%d]", i))
		wrong = append(wrong, slices.DeleteFunc(issues, func(issue inventory.Issue) bool { return issue.Warning })...)
	}
	return inventory.Join(wrong...)
}

func addonDownloads() (*download.Client, error) {
	cache, err := upstream.CacheDir()
	if err != nil {
		return nil, err
	}
	return download.New(download.Options{Cache: filepath.Join(cache, "downloads")}), nil
}

// AddonsToBundle downloads the inventory's addons, and finds the images that they need with that release of Kubernetes.
func AddonsToBundle(ctx context.Context, s *session.Session, kubernetes string) (wanted upstream.Addons, warnings []string, err error) {
	all, err := loadAddons(ctx, s, addonsource.Loader{Kubernetes: kubernetes, Path: s.Path})
	failed := []error{err}
	for _, a := range all {
		name, content, unread := a.Download()
		if content != nil {
			wanted.Files = append(wanted.Files, upstream.AddonFile{Name: name, Location: a.Location(), Version: a.Version, Content: content})
		}
		images, doubts, err := a.NeededImages(ctx)
		if err = cmp.Or(unread, err); err != nil {
			failed = append(failed, fmt.Errorf("addon %s: %w", a.Name, err))
		}
		wanted.Images = append(wanted.Images, images...)
		for _, doubt := range doubts {
			warnings = append(warnings, "addon "+a.Name+": "+doubt)
		}
	}
	return wanted, warnings, errors.Join(failed...)
}

// CheckAddons is CheckFiles for the addons that need no download. It stands apart, so that a missing
// chart keeps nobody from replacing a master.
func CheckAddons(s *session.Session) (absent, wrong []inventory.Issue) {
	absent, wrong, _ = ValidateAddons(s)
	return absent, wrong
}

// ValidateAddons is CheckAddons, and also returns the warnings about the addons' files.
func ValidateAddons(s *session.Session) (absent, wrong, warnings []inventory.Issue) {
	f := &fileCheck{session: s}
	for i, a := range s.Cluster.Spec.Addons {
		field := fmt.Sprintf("spec.addons[%d]", i)
		issues, err := addonLoader(s).Validate(s.Cluster, field, a)
		if errors.Is(err, fs.ErrNotExist) {
			f.add(field, err, "a relative path starts at the inventory's directory")
		} else if err != nil {
			f.add(field, err, "")
		}
		for _, issue := range issues {
			if issue.Warning {
				warnings = append(warnings, issue)
			} else {
				f.wrong = append(f.wrong, issue)
			}
		}
	}
	return f.absent, f.wrong, warnings
}
