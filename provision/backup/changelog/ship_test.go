package changelog

import (
	"context"
	"math/rand/v2"
	"testing"
)

// altering is a destination that gives a file back with other contents than were sent.
type altering struct {
	Remote
	alter    func([]byte) []byte
	contents []byte
	removed  bool
}

func (a *altering) WriteFile(_ context.Context, _ string, data []byte) error {
	a.contents = append([]byte(nil), data...)
	return nil
}
func (a *altering) ReadFile(context.Context, string) ([]byte, error) { return a.alter(a.contents), nil }
func (a *altering) RemoveFile(context.Context, string) error         { a.removed = true; return nil }

func TestOnlyADamagedCopyIsRemoved(t *testing.T) {
	f, data, _ := randomFile(t, rand.New(rand.NewPCG(1, 0)), 2)
	for name, row := range map[string]struct {
		alter   func([]byte) []byte
		damaged bool
	}{
		"as sent":       {func(b []byte) []byte { return b }, false},
		"a flipped bit": {func(b []byte) []byte { b[len(b)/2] ^= 1; return b }, true},
		"cut short":     {func(b []byte) []byte { return b[:len(b)-1] }, true},
		"empty":         {func([]byte) []byte { return nil }, true},
	} {
		there := &altering{alter: row.alter}
		c := &courier{shipper: &shipper{Recorder: recorderIn(t)}}
		if _, err := c.send(t.Context(), there, f, data); (err != nil) != row.damaged || there.removed != row.damaged {
			t.Errorf("%s: %v; removed: %t", name, err, there.removed)
		}
	}
}
