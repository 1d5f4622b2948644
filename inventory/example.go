package inventory

import (
	_ "embed"
	"slices"
)

//go:embed example.yaml
var example []byte

// Example returns a commented starter inventory that validates without warnings.
func Example() []byte { return slices.Clone(example) }
