package verb

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"k8s.io/klog/v2"
)

func TestClientGoDoesNotLogToTheTerminal(t *testing.T) {
	terminal, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = terminal.Close() }()
	defer func(former *os.File) { os.Stderr = former }(os.Stderr)
	os.Stderr = terminal

	Execute(t.Context(), []string{"--help"}, nil, io.Discard, io.Discard)
	klog.Warning("a warning")
	klog.Error("an error")
	klog.FromContext(t.Context()).Error(io.ErrUnexpectedEOF, "an error of a request")

	if got, err := os.ReadFile(terminal.Name()); err != nil || len(got) > 0 {
		t.Errorf("stderr has %q: %v", got, err)
	}
}
