package verb

import (
	"io"
	"log"
	"log/slog"
	"sync"

	"k8s.io/klog/v2"
)

// silenceLibraries keeps the logs of client-go and Helm out of the output. Helm's quotes values.
// klog needs another logger, because it writes errors to stderr whatever its output is.
var silenceLibraries = sync.OnceFunc(func() {
	klog.SetSlogLogger(slog.New(slog.DiscardHandler))
	log.SetOutput(io.Discard)
})
