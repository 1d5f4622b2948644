package failure

import "errors"

// ErrCrash matches the error of a wait that ended early, because a component keeps crashing.
var ErrCrash = errors.New("a component keeps crashing")
