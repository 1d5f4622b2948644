package kube

import (
	"context"
	"errors"
	"testing"
)

func TestNotes(t *testing.T) {
	_, client := newAPI(t)
	for _, step := range []struct{ key, value string }{{"a", "1"}, {"b", "2"}, {"a", "3"}} {
		if err := client.Note(t.Context(), step.key, step.value); err != nil {
			t.Fatal(err)
		}
	}
	for key, want := range map[string]string{"a": "3", "b": "2", "c": ""} {
		if got, err := client.Noted(t.Context(), key); got != want || err != nil {
			t.Errorf("%s: %q, %v; wanted %q", key, got, err, want)
		}
	}
}

func TestInterruptedWritesFail(t *testing.T) {
	api, client := newAPI(t)
	setNode(api, "w-1", "", nil)
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if err := client.Note(ctx, "a", "1"); !errors.Is(err, context.Canceled) {
		t.Errorf("Note: error %v", err)
	}
	if err := client.AddLabelsAndTaints(ctx, "w-1", map[string]string{"a": "1"}, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("AddLabelsAndTaints: error %v", err)
	}
}
