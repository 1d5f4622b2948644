package phase

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
)

func TestAStepActsOnWhatIsDueNow(t *testing.T) {
	due, did := []string{"a", "b"}, []string(nil)
	var unread error
	p := Over(Phase{}, Items[string]{
		Due:     func(context.Context) ([]string, error) { return due, unread },
		Do:      func(_ context.Context, items []string) error { did = items; return nil },
		Explain: func(item string) Change { return Change{Name: item} },
	})
	done, _ := p.Done(t.Context())
	if changes, err := p.Explain(t.Context()); done || err != nil || len(changes) != 2 || changes[1].Name != "b" {
		t.Errorf("with two items: done %t, the plan %v, %v", done, changes, err)
	}
	due = []string{"b"}
	if err := p.Do(t.Context()); err != nil || !slices.Equal(did, due) {
		t.Errorf("it did %v, want %v: %v", did, due, err)
	}
	due = nil
	if done, err := p.Done(t.Context()); !done || err != nil {
		t.Errorf("without items: done %t, %v", done, err)
	}
	unread = io.EOF
	if done, err := p.Done(t.Context()); done || !errors.Is(err, unread) {
		t.Errorf("after a failed read: done %t, %v", done, err)
	}
	if err := p.Do(t.Context()); did == nil || !errors.Is(err, unread) {
		t.Errorf("it acted on a failed read: %v", err)
	}
}
