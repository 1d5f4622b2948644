package stored

import (
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

func TestDroppedVersionsAreGoneFromTheLibrary(t *testing.T) {
	for _, d := range dropped {
		if builtIn().Recognizes(schema.FromAPIVersionAndKind(d.APIVersion, d.Kind)) {
			t.Errorf("%v still exists", d)
		}
	}
	if same, next := DroppedBetween(36, 36), DroppedBetween(36, 37); len(same) > 0 || len(next) != 2 {
		t.Errorf("a patch drops %v, and the next minor %v", same, next)
	}
}
