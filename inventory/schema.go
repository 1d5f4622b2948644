package inventory

import _ "embed"

// schemaJSON is generated from this package's types and their comments.
// TestSchemaIsCurrent fails until it is regenerated after a change.
//
//go:generate go test -run TestSchemaIsCurrent -update
//go:embed schema.json
var schemaJSON string

// Schema returns the JSON Schema (2020-12) of an inventory, for editors. It checks
// less than Parse, because it cannot express most rules between fields.
func Schema() ([]byte, error) { return []byte(schemaJSON), nil }
