package inventory

import (
	_ "embed"
	"slices"
)

//go:embed example.yaml
var example []byte

// Example returns a commented starter inventory that validates without warnings.
func Example() []byte { return slices.Clone(example) }

//go:embed example-one.yaml
var exampleOne []byte

//go:embed example-three.yaml
var exampleThree []byte

// ExampleShapes returns the starter inventories by name: one machine, three that also run pods, and the Example.
func ExampleShapes() map[string][]byte {
	return map[string][]byte{"one": slices.Clone(exampleOne), "three": slices.Clone(exampleThree), "workers": Example()}
}
