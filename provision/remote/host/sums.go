package host

import _ "embed"

// SumsDir keeps the checksums until the host's next boot.
const SumsDir = "/run/ha-install-sums"

// SumsVariable names the directory to Functions. Without it, they remember nothing.
const SumsVariable = "SUMS"

// SumFunctions is the shell code that scripts begin with, if they read or keep checksums.
//
//go:embed sums.sh
var SumFunctions string
