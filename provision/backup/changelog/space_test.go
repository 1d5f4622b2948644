package changelog

import (
	"os"
	"testing"
	"time"
)

func TestAShortDiskCostsTheOldestFiles(t *testing.T) {
	const size = 20 << 20
	for short, wantFirst := range map[int64]int64{0: 0, 1: 1, 2*size + 1: 3, 1 << 40: 7} {
		r := recorderIn(t)
		r.Shortage = func() (int64, error) { return short, nil }
		for i := range int64(10) {
			f := newFile("prod", ours, i+1, i+1, t0.Add(time.Duration(i)*time.Minute), size)
			if err := writeUnsynced(r.Directory.path(f.Path), nil); err != nil {
				t.Fatal(err)
			}
			if err := os.Truncate(r.Directory.path(f.Path), size); err != nil {
				t.Fatal(err)
			}
		}
		if err := r.makeSpace(t.Context(), 100); err != nil {
			t.Fatal(err)
		}
		files, err := List(t.Context(), r.Directory, "prod")
		if err != nil || files[0].First != wantFirst+1 || int64(len(files)) != 10-wantFirst || r.state.Trimmed.IsZero() != (short == 0) {
			t.Errorf("%d bytes short: %+v, %v", short, files, err)
		}
	}
}
