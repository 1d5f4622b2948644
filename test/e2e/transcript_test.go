//go:build e2e

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// transcript is where the manual's examples of output come from.
var transcript = flag.String("transcript", "", "append each command and its output to this file")

// transcribe appends the run to the transcript. The output of `kubeconfig` holds a key, so only
// the owner may read the file.
func (r result) transcribe(t *testing.T) {
	t.Helper()
	if *transcript == "" {
		return
	}
	file, err := os.OpenFile(*transcript, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	_, err = fmt.Fprintf(file, "# %s, exit %d after %s\n$ ha-install %s\n%s%s\n",
		t.Name(), r.code, r.took.Round(time.Second), strings.Join(r.args, " "), r.stdout, r.stderr)
	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
}
