package host

import (
	"errors"
	"io"
	"testing"
)

// zeros is an endless reader.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestWhatHasNoEndIsNotKept(t *testing.T) {
	t.Parallel()
	if _, _, err := until(zeros{}, "mark", 3); !errors.Is(err, errTooMuch) {
		t.Errorf("by a shell: %v", err)
	}
	var s said
	n, err := io.Copy(&s, io.LimitReader(zeros{}, mostSaid+1))
	if err != nil || n != mostSaid+1 || !s.over || s.kept.Len() > mostSaid {
		t.Errorf("by a command: kept %d of %d, %v", s.kept.Len(), n, err)
	}
}
