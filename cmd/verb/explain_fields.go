package verb

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// fieldFacts describes one field of the inventory.
type fieldFacts struct {
	Path        string       `json:"path"` // such as spec.hosts.name; "" for the whole inventory
	Type        string       `json:"type"`
	Required    bool         `json:"required"` // wherever the field that contains it is written
	Description string       `json:"description"`
	Values      []fieldValue `json:"values,omitempty"`
	Default     string       `json:"default,omitempty"` // prose; "" for a required field
	// Change says whether and how it can change on a running cluster. It is "" if that
	// differs between the fields inside it.
	Change string `json:"change,omitempty"`
}

// defaultOfSection is the default of an optional object that states no other.
const defaultOfSection = "the defaults of its fields"

// fieldValue is one value that a field accepts.
type fieldValue struct {
	Value   string `json:"value"`
	Meaning string `json:"meaning,omitempty"`
}

// inventoryField is a field with the fields inside it, sorted by name.
type inventoryField struct {
	fieldFacts
	fields []*inventoryField
}

// schemaNode is the part of a JSON Schema that describes a field to people.
type schemaNode struct {
	Ref         string                `json:"$ref"`
	Defs        map[string]schemaNode `json:"$defs"`
	Type        string                `json:"type"`
	Description string                `json:"description"`
	Change      string                `json:"x-change"`
	Enum        []string              `json:"enum"`
	Required    []string              `json:"required"`
	Properties  map[string]schemaNode `json:"properties"`
	Items       *schemaNode           `json:"items"`
}

// inventoryFields reads the tree of all fields from the inventory's schema.
func inventoryFields() (*inventoryField, error) {
	text, err := inventory.Schema()
	if err != nil {
		return nil, err
	}
	var root schemaNode
	if err := json.Unmarshal(text, &root); err != nil {
		return nil, fmt.Errorf("read the inventory's schema: %w", err)
	}
	return root.field(root, fieldFacts{Required: true}), nil
}

// field describes the node n of the schema root. known has what the containing field decides.
func (root schemaNode) field(n schemaNode, known fieldFacts) *inventoryField {
	f := &inventoryField{fieldFacts: known}
	f.Change = cmp.Or(n.Change, known.Change)
	text, meanings, _ := strings.Cut(n.Description, "\n")
	f.Description, f.Default, _ = strings.Cut(text, " Default: ")
	f.Default = strings.TrimSuffix(f.Default, ".")
	if n.Items != nil {
		f.Type, n = "list of ", *n.Items
	}
	if n.Ref != "" {
		n = root.Defs[strings.TrimPrefix(n.Ref, "#/$defs/")]
	}
	if n.Type == "object" && n.Properties == nil {
		n.Type = "map"
	}
	if f.Type += n.Type; f.Type != n.Type {
		f.Type += "s"
	}
	if f.Type == "object" && !f.Required {
		f.Default = cmp.Or(f.Default, defaultOfSection)
	}
	f.Values = fieldValues(n.Enum, meanings)
	for _, name := range slices.Sorted(maps.Keys(n.Properties)) {
		f.fields = append(f.fields, root.field(n.Properties[name], fieldFacts{
			Path: strings.TrimPrefix(f.Path+"."+name, "."), Required: slices.Contains(n.Required, name), Change: f.Change,
		}))
	}
	return f
}

// fieldValues pairs each value with its line "value: meaning". If the field has such lines, a value
// without one is only another spelling, and is left out.
func fieldValues(enum []string, meanings string) (values []fieldValue) {
	for _, value := range enum {
		v := fieldValue{Value: value}
		for line := range strings.SplitSeq(meanings, "\n") {
			if meaning, found := strings.CutPrefix(line, value+": "); found {
				v.Meaning = meaning
			}
		}
		values = append(values, v)
	}
	if slices.ContainsFunc(values, func(v fieldValue) bool { return v.Meaning != "" }) {
		return slices.DeleteFunc(values, func(v fieldValue) bool { return v.Meaning == "" })
	}
	return values
}

func (f *inventoryField) name() string { return f.Path[strings.LastIndex(f.Path, ".")+1:] }

// below returns all fields inside f, each followed by its own.
func (f *inventoryField) below() (all []*inventoryField) {
	for _, inner := range f.fields {
		all = append(append(all, inner), inner.below()...)
	}
	return all
}

// find follows names from f. It returns the last field that it reached, and the names that are left.
func (f *inventoryField) find(names []string) (*inventoryField, []string) {
	for _, inner := range f.fields {
		if len(names) > 0 && strings.EqualFold(inner.name(), names[0]) {
			return inner.find(names[1:])
		}
	}
	return f, names
}
