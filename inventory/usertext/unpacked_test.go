package usertext

import (
	"errors"
	"strings"
	"testing"
)

func TestYAMLIsLimitedByWhatItUnpacksTo(t *testing.T) {
	aliases := func(n int) string {
		return "a: &a " + strings.Repeat("x", 1<<20) + "\nb: [" + strings.Repeat("*a, ", n) + "]\n"
	}
	for _, r := range []struct {
		name, text string
		line       int // of the fault; 0 for none
	}{
		{"aliases within the limit", aliases(98), 0},
		{"a long text with many aliases", aliases(100), 2},
		{"aliases in several documents", aliases(60) + "---\n" + aliases(60), 5},
		{"documents within the limit", strings.Repeat("---\na: b\n", MaxObjects), 0},
		{"too many documents", strings.Repeat("---\na: b\n", MaxObjects+1), 2*MaxObjects + 2},
	} {
		_, err := YAML([]byte(r.text))
		f, isFault := errors.AsType[*Fault](err)
		if r.line == 0 && err != nil || r.line != 0 && (!isFault || f.Line != r.line || !errors.Is(err, ErrTooLarge)) {
			t.Errorf("%s: %v", r.name, err)
		}
	}
}
