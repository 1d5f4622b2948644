// Package sums lets a host remember the checksums of its programs, so that each is hashed once.
package sums

import _ "embed"

// Dir keeps the checksums until the host's next boot.
const Dir = "/run/ha-install-sums"

// Variable names the directory to Functions. Without it, they remember nothing.
const Variable = "SUMS"

// Functions is the shell code that scripts begin with, if they read or keep checksums.
//
//go:embed functions.sh
var Functions string
