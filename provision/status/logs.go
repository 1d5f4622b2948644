package status

import "github.com/ha-install/ha-install/provision/internal/diagnose"

// LastWordsScript prints the end of the logs of the components that its arguments name.
var LastWordsScript = diagnose.Script
