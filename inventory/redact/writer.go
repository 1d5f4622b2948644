package redact

import (
	"io"
	"strings"
	"sync"
)

// Writer hides the added values in a stream. A JSON document must come in one write, as from json.Encoder.
type Writer struct {
	out io.Writer

	mu   sync.Mutex
	held string // the end of the last write, with which a secret may begin
}

// NewWriter returns a Writer that writes to out. Call Flush at the end.
func NewWriter(out io.Writer) *Writer { return &Writer{out: out} }

// Write passes on at once all that cannot be the beginning of a secret, so that prompts appear.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := w.held + string(p)
	ready := current().safeLength(text)
	w.held = text[ready:]
	if _, err := w.out.Write(Bytes([]byte(text[:ready]))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes what Write has held back.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held == "" {
		return nil
	}
	_, err := io.WriteString(w.out, Text(w.held))
	w.held = ""
	return err
}

// safeLength returns how much of text can be judged without the text that follows it.
func (f Filter) safeLength(text string) int {
	line := strings.LastIndex(text, "\n") + 1 // each line of a secret is a pattern
	safe := len(text)
	for _, p := range f.patterns {
		beginnings := []string{p.text}
		if p.scope == inQuotes {
			beginnings = []string{`"` + p.text, "'" + p.text}
		}
		for _, whole := range beginnings {
			for i := max(line, len(text)-len(whole)); i < safe; i++ {
				if strings.HasPrefix(whole, text[i:]) {
					safe = i
				}
			}
		}
	}
	if safe == len(text) {
		return safe
	}
	for _, at := range f.find(text) {
		if at.start <= safe && safe <= at.end {
			return max(at.start-1, 0) // with its quote
		}
	}
	return safe
}

// Unwrap returns the stream below a Writer, also if other filters lie above that, and any other stream as it is.
// Use it to ask for a terminal's properties, and for data that must stay whole, such as a kubeconfig.
func Unwrap(out io.Writer) io.Writer {
	switch w := out.(type) {
	case *Writer:
		return w.out
	case interface{ Unwrap() io.Writer }:
		return Unwrap(w.Unwrap())
	}
	return out
}
