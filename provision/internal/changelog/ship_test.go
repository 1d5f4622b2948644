package changelog

import (
	"context"
	"math/rand/v2"
	"testing"
)

// overwritten is a destination at which each file ends up with other contents than were sent.
type overwritten struct {
	Remote
	contents []byte
	removed  bool
}

func (*overwritten) WriteFile(context.Context, string, []byte) error    { return nil }
func (o *overwritten) ReadFile(context.Context, string) ([]byte, error) { return o.contents, nil }
func (o *overwritten) RemoveFile(context.Context, string) error         { o.removed = true; return nil }

func TestOnlyADamagedCopyIsRemoved(t *testing.T) {
	f, data, revisions := randomFile(t, rand.New(rand.NewPCG(1, 0)), 2)
	revisions[0].Late = !revisions[0].Late
	others, err := encodeSegment(header{History: ours}, revisions)
	if err != nil {
		t.Fatal(err)
	}
	for name, row := range map[string]struct {
		contents []byte
		damaged  bool
	}{
		"as sent":          {data, false},
		"another master's": {others, false},
		"cut short":        {data[:len(data)-1], true},
		"empty":            {nil, true},
	} {
		there := &overwritten{contents: row.contents}
		s := &shipper{Recorder: recorderIn(t), remote: there}
		s.state.Copies = make([]Copy, 1)
		if err := s.send(t.Context(), f, data); (err != nil) != row.damaged || there.removed != row.damaged {
			t.Errorf("%s: %v; removed: %t", name, err, there.removed)
		}
	}
}
