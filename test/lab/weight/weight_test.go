package weight

import (
	"bytes"
	"compress/gzip"
	"math"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/fake/slowline"
)

// The suites count copies of the database by this share.
func TestValuesCompressToTheirShare(t *testing.T) {
	t.Parallel()
	const values = 20
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	for range values {
		if _, err := w.Write(content(valueBytes)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if share := float64(packed.Len()) / (values * valueBytes); math.Abs(share-Compressed) > 0.02 {
		t.Errorf("the values compress to %.3f, want %.1f", share, Compressed)
	}
}

// Fill takes the last pod as the sign that all objects exist.
func TestEachObjectHasItsOwnKeyAndAPodComesLast(t *testing.T) {
	t.Parallel()
	keys, last := map[string]bool{}, ""
	for key := range objects() {
		keys[key], last = true, key
	}
	if want := Namespaces + ConfigMaps + Pods; len(keys) != want || last != podKey(Pods-1) {
		t.Errorf("%d keys up to %s, want %d up to %s", len(keys), last, want, podKey(Pods-1))
	}
}

func TestTheLongestOutageCounts(t *testing.T) {
	t.Parallel()
	line := slowline.New(slowline.Shape{})
	defer line.Close()
	for reads, seconds := range map[string]int{"+++": 0, "--+": 3, "+-+---+-+": 4} { // one a second
		var start time.Time
		w := watch{line: line, answered: start}
		for i, answer := range reads {
			w.note(start.Add(time.Duration(i+1)*time.Second), answer == '+')
		}
		if want := time.Duration(seconds) * time.Second; w.longest.Lasted != want {
			t.Errorf("%s: got %s, want %s", reads, w.longest.Lasted, want)
		}
	}
}
