package changelog

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
)

var t0 = time.Date(2026, 11, 23, 4, 0, 0, 0, time.UTC)

const ours History = "a-ca"

func randomBytes(random *rand.Rand, n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(random.IntN(4))
	}
	return data
}

// randomFile returns a file of some segments, which begins at a revision.
func randomFile(t *testing.T, random *rand.Rand, first int64) (f File, data []byte, all []Revision) {
	t.Helper()
	for range 1 + random.IntN(3) {
		var revisions []Revision
		for range 1 + random.IntN(4) {
			r := Revision{Number: first + int64(len(all)+len(revisions)), Seen: t0.Add(time.Duration(random.IntN(1e6)) * time.Millisecond), Late: random.IntN(2) == 0}
			for sub := range 1 + random.Int64N(3) {
				r.Records = append(r.Records, backup.Record{Revision: r.Number, Sub: sub, Deleted: random.IntN(2) == 0, Data: randomBytes(random, random.IntN(300))})
			}
			revisions = append(revisions, r)
		}
		encoded, err := encodeSegment(header{History: ours}, revisions)
		if err != nil {
			t.Fatal(err)
		}
		data, all = append(data, encoded...), append(all, revisions...)
	}
	last := all[len(all)-1]
	return newFile("prod", ours, first, last.Number, last.Seen, int64(len(data))), data, all
}

func parse(f File, data []byte) (all []Revision, _ error) {
	segments, err := f.segments(data)
	if err != nil {
		return nil, err
	}
	err = visitSegments(segments, f.First, f.Last, func(_ header, r Revision) error {
		all = append(all, r)
		return nil
	})
	return all, err
}

func TestAFileReadsBackOrIsRefused(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		f, data, want := randomFile(t, random, 1+random.Int64N(1e13))
		if named, ok := parseFile(ours, f.Path, f.Size); !ok || named != f {
			t.Fatalf("seed %d: the name %s gives %+v", seed, f.Path, named)
		}
		if got, err := parse(f, data); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %v, %+v", seed, err, got)
		}
		refused := func(what string, f File, data []byte) {
			if _, err := parse(f, data); !errors.Is(err, errDamaged) {
				t.Fatalf("seed %d: %s: %v", seed, what, err)
			}
		}
		for at := range data {
			refused("cut", f, data[:at])
			flipped := bytes.Clone(data)
			flipped[at] ^= 1 << random.IntN(8)
			refused("a flipped bit", f, flipped)
		}
		refused("twice", f, append(bytes.Clone(data), data...))
		refused("another history", File{History: "b-ca", First: f.First, Last: f.Last}, data)
		refused("another name", File{History: ours, First: f.First + 1, Last: f.Last + 1}, data)
	}
}

// A checksum does not protect against a writer's mistake. What the parser accepts must have the promised revisions.
func TestBodiesWithARightChecksum(t *testing.T) {
	random, accepted := rand.New(rand.NewPCG(1, 0)), 0
	for range 5000 {
		data, err := frame(header{History: ours, First: 5, Last: 5}, randomBytes(random, random.IntN(9)))
		if err != nil {
			t.Fatal(err)
		}
		got, err := parse(File{History: ours, First: 5, Last: 5}, data)
		if err == nil {
			accepted++
		}
		if err == nil && (len(got) != 1 || len(got[0].Records) == 0) || err != nil && !errors.Is(err, errDamaged) {
			t.Fatalf("%x: %+v, %v", data, got, err)
		}
	}
	if accepted == 0 {
		t.Error("no body was valid")
	}
}

// The file was written by the first release that had a log. It must open for ever.
func TestVersion1Opens(t *testing.T) {
	want := []Revision{
		{Number: 7, Seen: t0, Late: true, Records: []backup.Record{{Revision: 7, Data: []byte("put")}, {Revision: 7, Sub: 1, Deleted: true, Data: []byte("gone")}}},
		{Number: 8, Seen: t0.Add(1500 * time.Millisecond), Records: []backup.Record{{Revision: 8, Data: []byte("again")}}},
	}
	const name = "testdata/000000000007-000000000008-20261123T040001.500Z.log"
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	f, _ := parseFile(ours, name, 1)
	if got, err := parse(f, data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if got := want[0].digest(); got != "317b82c7126632d2ff04ed799d4186a7" {
		t.Errorf("the digest by which later files refer to a revision is %s", got)
	}
}
