package viewers

import (
	"encoding/json"
	"os"
	"testing"
)

// Terminal is an emulated terminal. It is not safe for concurrent use.
type Terminal struct {
	t   testing.TB
	in  *json.Encoder
	out *json.Decoder
	err error // the first failure of the emulator
}

type request struct {
	Output     []byte
	Cols, Rows int
	Show       bool
}

type screen struct {
	Text          string
	CursorVisible bool
}

// NewTerminal starts an emulator that runs until the test ends.
func NewTerminal(t testing.TB, cols, rows int) *Terminal {
	t.Helper()
	cmd := Command(t.Context(), "terminal")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close(); _ = cmd.Wait() })
	term := &Terminal{t: t, in: json.NewEncoder(in), out: json.NewDecoder(out)}
	term.Resize(cols, rows)
	term.show() // wait for the build, before the test starts any deadline
	return term
}

// Feed passes a program's output to the terminal.
func (t *Terminal) Feed(output []byte) { t.send(request{Output: output}) }

// Resize changes the size of the screen.
func (t *Terminal) Resize(cols, rows int) { t.send(request{Cols: cols, Rows: rows}) }

// String returns the text on the screen.
func (t *Terminal) String() string { return t.show().Text }

// CursorVisible reports whether the cursor is shown.
func (t *Terminal) CursorVisible() bool { return t.show().CursorVisible }

func (t *Terminal) send(r request) {
	if t.err == nil {
		t.err = t.in.Encode(r)
	}
}

func (t *Terminal) show() (s screen) {
	if t.send(request{Show: true}); t.err == nil {
		t.err = t.out.Decode(&s)
	}
	if t.err != nil {
		t.t.Fatalf("terminal emulator: %v", t.err)
	}
	return s
}
