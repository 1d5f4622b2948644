package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/provision/base/advice"
)

// HintWriter gives the commands that pass through it the path of the inventory, once the verb has read that.
// A command must come in one write, and so must a JSON document.
type HintWriter struct {
	out       io.Writer
	inventory atomic.Pointer[string]
}

// NewHintWriter returns a HintWriter that writes to out.
func NewHintWriter(out io.Writer) *HintWriter { return &HintWriter{out: out} }

func (w *HintWriter) Write(p []byte) (int, error) {
	path := w.inventory.Load()
	if path == nil || !bytes.Contains(p, []byte(advice.Inventory)) {
		return w.out.Write(p)
	}
	var escape func(string) string
	if json.Valid(p) {
		escape = inJSONString
	}
	if _, err := io.WriteString(w.out, advice.Fill(string(p), *path, escape)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Unwrap returns the stream below, for redact.Unwrap.
func (w *HintWriter) Unwrap() io.Writer { return w.out }

// WithHints returns text as out would write it. It serves output that is laid out first, or goes to the terminal directly.
func WithHints(out io.Writer, text string) string {
	if w, fills := out.(*HintWriter); fills && w.inventory.Load() != nil {
		return advice.Fill(text, *w.inventory.Load(), nil)
	}
	return text
}

func inJSONString(text string) string {
	quoted, _ := json.Marshal(text) // a string can be encoded
	return string(quoted[1 : len(quoted)-1])
}

// nameInHints notes an inventory that a verb has read. One that a flag names gives way to the verb's argument.
func nameInHints(c *cobra.Command, file string) {
	if file == "-" { // standard input cannot be read again
		return
	}
	for _, out := range []io.Writer{c.OutOrStdout(), c.ErrOrStderr()} {
		if w, fills := out.(*HintWriter); fills && (w.inventory.Load() == nil || slices.Contains(c.Flags().Args(), file)) {
			w.inventory.Store(&file)
		}
	}
}
