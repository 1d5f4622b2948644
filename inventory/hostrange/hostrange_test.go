package hostrange

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestExpand(t *testing.T) {
	for pattern, want := range map[string]string{
		"w-1":                         "w-1",
		"w-[08:11].lan":               "w-08.lan w-09.lan w-10.lan w-11.lan",
		"w-[8:10]":                    "w-8 w-9 w-10",
		"w[:2]":                       "w0 w1 w2",
		"w[1:6:2]":                    "w1 w3 w5",
		"[a:b]-[1:2]":                 "a-1 a-2 b-1 b-2",
		"w[3:3]":                      "w3",
		"w[3:1]":                      "the range ends before it begins",
		"w[01:100]":                   "with leading zeros, both ends of a range need the same number of digits",
		"w[1:1001]":                   errTooMany.Error(),
		"w[1:40][1:40]":               errTooMany.Error(),
		"w[1:99999999999999999999]":   errForm.Error(),
		"w[1-3]":                      errForm.Error(),
		"w[1:3":                       errForm.Error(),
		"w[1:]":                       errForm.Error(),
		"w[1:c]":                      errForm.Error(),
		"w[1:3:0]":                    errForm.Error(),
		"w[-1:3]":                     errForm.Error(),
		strings.Repeat("a[1:1]", 200): "the name has more than 253 characters",
	} {
		names, err := Expand(pattern)
		got := strings.Join(names, " ")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", pattern, got, want)
		}
	}
}

func TestPaddedRangesAreSortedAndComplete(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 2))
	for range 200 {
		first, count, step := random.IntN(900), 1+random.IntN(Limit), 1+random.IntN(9)
		pattern := fmt.Sprintf("w-[%05d:%05d:%d]", first, first+(count-1)*step+random.IntN(step), step)
		names, err := Expand(pattern)
		if err != nil || len(names) != count || !slices.IsSorted(names) || names[0] != fmt.Sprintf("w-%05d", first) {
			t.Fatalf("%s: %d names, want %d; error %v", pattern, len(names), count, err)
		}
	}
}
