package system

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"reflect"
	"testing"
)

type disk struct{}

func (disk) ReadFile(_ context.Context, path string) ([]byte, error) {
	content := map[string][]byte{"whole": []byte("text"), "cut": []byte("te")}[path]
	return content, map[string]error{"missing": fs.ErrNotExist, "cut": io.ErrUnexpectedEOF}[path]
}

// An empty record is damaged, or is a sign by itself. It must not pass for a missing one.
func TestReadAllTellsEmptyFromMissingAndUnread(t *testing.T) {
	files, err := ReadAll(t.Context(), disk{}, "whole", "empty", "missing")
	if want := (map[string][]byte{"whole": []byte("text"), "empty": {}}); err != nil || !reflect.DeepEqual(files, want) {
		t.Errorf("got %q, %v", files, err)
	}
	if files, err := ReadAll(t.Context(), disk{}, "missing", "cut"); len(files) > 0 || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a file that was read in part: %q, %v", files, err)
	}
}
