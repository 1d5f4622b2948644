package distribution

import (
	"cmp"
	"slices"
	"strings"
)

// Release is the distribution that a host runs.
type Release struct {
	Name      string // ID and VERSION_ID: "debian 12", "rocky 9"; an unreleased one has no version
	Pretty    string
	Supported bool // false for a relative, or an unknown distribution
	*Family
}

// Identify reads an os-release file.
func Identify(osRelease []byte) Release {
	values := map[string]string{}
	for line := range strings.Lines(string(osRelease)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			values[key] = strings.Trim(value, `"'`)
		}
	}
	id, version := values["ID"], values["VERSION_ID"]
	r := Release{Pretty: cmp.Or(values["PRETTY_NAME"], id), Family: familyOf(append([]string{id}, strings.Fields(values["ID_LIKE"])...))}
	if r.MajorOnly {
		version, _, _ = strings.Cut(version, ".")
	}
	r.Name, r.Supported = strings.TrimSpace(id+" "+version), slices.Contains(r.IDs, id)
	return r
}

func familyOf(ids []string) *Family {
	for _, id := range ids {
		for _, f := range families {
			if slices.Contains(f.IDs, id) {
				return f
			}
		}
	}
	return families[0]
}

// Supported names the supported distributions, by os-release's ID.
func Supported() (ids []string) {
	for _, f := range families {
		ids = append(ids, f.IDs...)
	}
	return ids
}

// FormatOf returns the format of the packages for a Release's Name.
func FormatOf(name string) Format { return familyOf(strings.Fields(name)).Format }
