package sshhost

import (
	"errors"
	"io"
	"testing"
)

// zeros is an endless reader.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestEndlessOutputIsBounded(t *testing.T) {
	t.Parallel()
	if _, _, err := readUntil(&stream{Reader: zeros{}}, "mark", 3); !errors.Is(err, errTooLarge) {
		t.Errorf("by a shell: %v", err)
	}
	var s outputBuffer
	n, err := io.Copy(&s, io.LimitReader(zeros{}, maxOutput+1))
	if err != nil || n != maxOutput+1 || !s.over || s.kept.Len() > maxOutput {
		t.Errorf("by a command: kept %d of %d, %v", s.kept.Len(), n, err)
	}
}
