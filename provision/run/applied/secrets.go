package applied

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// withheld replaces a value that may be secret. In a Document a sum follows it, so that a change shows.
const withheld = "WITHHELD"

var (
	// secretName matches the fields and flags of other programs that may hold a secret.
	secretName = regexp.MustCompile(`(?i)(password|passwd|secret|token|auth|headers?|envs?|key_?data)$`)
	// secretURL matches a URL with a login or a query.
	secretURL = regexp.MustCompile(`://[^/\s]*@|://\S*\?`)
	// destination matches the URL of the backups' copies. A valid one names a user at most, and a restore needs it.
	destination = regexp.MustCompile(`^spec\.backup\.copies\[\d+\]\.to$`)
)

// withhold replaces the values of charts as a whole, because any of them may be a password. The
// inventory's own fields name files for their secrets.
func withhold(spec map[string]any) {
	for _, chart := range append(objects(spec["addons"]), object(object(object(spec["network"])["cni"])["cilium"])) {
		if chart["values"] != nil {
			chart["values"] = sumOf(chart["values"])
		}
	}
	visit("spec", spec, func(path string, parent map[string]any, v any) any {
		text, isText := v.(string)
		name := path[strings.LastIndex(path, ".")+1:]
		if flag, named := parent["name"].(string); named && name == "value" {
			name = flag
		}
		if destination.MatchString(path) {
			return v
		}
		_, isBool := v.(bool)
		if isText && secretURL.MatchString(text) || isRaw(path) && !isBool && secretName.MatchString(name) {
			return sumOf(v)
		}
		return v
	})
}

// sumDestinations gives the destinations the form in which earlier records have them in their digests.
func sumDestinations(spec map[string]any) {
	for _, place := range objects(object(spec["backup"])["copies"]) {
		if to, _ := place["to"].(string); secretURL.MatchString(to) {
			place["to"] = sumOf(to)
		}
	}
}

func sumOf(v any) string {
	data, _ := json.Marshal(v) // it was decoded from JSON
	return fmt.Sprintf("%s %.8x", withheld, sha256.Sum256(data))
}

// visit replaces each value below v with what f returns for it, from the outside in.
func visit(path string, v any, f func(path string, parent map[string]any, v any) any) {
	switch v := v.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			v[key] = f(path+"."+key, v, v[key])
			visit(path+"."+key, v[key], f)
		}
	case []any:
		for i := range v {
			item := fmt.Sprintf("%s[%d]", path, i)
			v[i] = f(item, nil, v[i])
			visit(item, v[i], f)
		}
	}
}

// YAML returns the inventory as a file, and the fields whose values it lacks. If there are any, the file
// lists them under a key that no inventory may have, so that nobody applies it as it is.
func (d Document) YAML() (file []byte, lacks []string, err error) {
	printed := decoded(d)
	visit("spec", printed.spec(), func(path string, _ map[string]any, v any) any {
		if text, _ := v.(string); strings.HasPrefix(text, withheld+" ") {
			lacks = append(lacks, path)
			return withheld
		}
		return v
	})
	dropEmptySections("spec", printed.spec())
	if len(lacks) > 0 {
		printed["withheld"] = lacks
	}
	file, err = yaml.Marshal(printed)
	return file, lacks, err
}

// dropEmptySections deletes the sections of the inventory's own that have no field.
func dropEmptySections(path string, section map[string]any) {
	for key, v := range section {
		if below := path + "." + key; !isRaw(below + ".") {
			for _, item := range append(objects(v), object(v)) {
				dropEmptySections(below, item)
			}
			if m := object(v); m != nil && len(m) == 0 {
				delete(section, key)
			}
		}
	}
}

// isRaw reports whether a field is passed on to another program.
func isRaw(path string) bool {
	return strings.Contains(path, ".containerd.") || strings.Contains(path, "Configuration.") || strings.Contains(path, ".kubeletArgs")
}
