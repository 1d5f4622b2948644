package memo

import (
	"bytes"
	"errors"
	"testing"
)

func TestEachInputIsConvertedOnceAndCallersOwnTheResult(t *testing.T) {
	conversions := 0
	upper := Of(func(input []byte) ([]byte, error) {
		conversions++
		return bytes.ToUpper(input), nil
	})
	for _, input := range []string{"a", "b", "a", "a", "b"} {
		got, err := upper([]byte(input))
		if err != nil || !bytes.Equal(got, bytes.ToUpper([]byte(input))) {
			t.Fatalf("%s became %q, %v", input, got, err)
		}
		got[0] = '!'
	}
	if conversions != 2 {
		t.Errorf("two inputs took %d conversions", conversions)
	}
}

func TestAnErrorComesEveryTime(t *testing.T) {
	invalid := errors.New("invalid")
	refuse := Of(func([]byte) ([]byte, error) { return nil, invalid })
	for range 2 {
		if _, err := refuse([]byte("a")); !errors.Is(err, invalid) {
			t.Errorf("got %v", err)
		}
	}
}
