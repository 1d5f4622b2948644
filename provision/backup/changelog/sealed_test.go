package changelog

import (
	"bytes"
	"context"
	"errors"
	"math"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
)

// They fail only without randomness.
var (
	identity, _ = age.GenerateHybridIdentity()
	stranger, _ = age.GenerateHybridIdentity()
)

func sealFor(id *age.HybridIdentity) func(context.Context) (backup.Seal, error) {
	return func(context.Context) (backup.Seal, error) {
		return backup.SealFor([]string{id.Recipient().String()}, "", "")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fileOf returns a plain file whose revisions all hold value. seen gives their times.
func fileOf(t *testing.T, first, last int64, value []byte, seen func(int64) time.Time) (File, []byte) {
	t.Helper()
	var all []Revision
	for n := first; n <= last; n++ {
		all = append(all, Revision{Number: n, Seen: seen(n).UTC().Truncate(time.Millisecond), Records: []backup.Record{{Revision: n, Data: value}}})
	}
	data, err := encodeSegment(header{History: ours}, all)
	must(t, err)
	return newFile("prod", ours, first, last, all[len(all)-1].Seen, int64(len(data))), data
}

func eachSecond(revision int64) time.Time { return t0.Add(time.Duration(revision) * time.Second) }

// put stores a file of revisions that came each second. It seals the file if there is a recipient.
func put(t *testing.T, at Directory, first, last int64, recipient *age.HybridIdentity) File {
	t.Helper()
	f, data := fileOf(t, first, last, []byte("a value"), eachSecond)
	if recipient != nil {
		seal, err := sealFor(recipient)(t.Context())
		must(t, err)
		f, data, err = f.seal(seal, data)
		must(t, err)
	}
	must(t, at.WriteFile(t.Context(), f.Path, data))
	return f
}

// archiveOf reads some directories. told gets the warnings.
func archiveOf(t *testing.T, opener age.Identity, told *[]string, sources ...Directory) *Archive {
	t.Helper()
	var openers []age.Identity
	if opener != nil {
		openers = append(openers, opener)
	}
	a := NewArchive("prod", t.TempDir(), openers, func(text string) { *told = append(*told, text) })
	for _, at := range sources {
		must(t, a.Add(t.Context(), Source{Name: string(at), Location: at}))
	}
	return a
}

func TestAListingShowsACutFile(t *testing.T) {
	const stem = "prod/log/a-ca/000000000000/000000000007-000000000008-20261123T040001.500Z"
	for _, row := range []struct {
		ending string
		size   int64
		cut    bool
	}{
		{".log", 5, false},
		{".log", 0, true},
		{"-200.log", 200, false},
		{"-200.log", 199, true},
		{"-200.log", 201, true},
		{"-200-0123456789abcdef.log.age", 200, false},
		{"-200-0123456789abcdef.log.age", 20, true},
	} {
		f, ok := parseFile(ours, stem+row.ending, row.size)
		if !ok || f.Cut != row.cut || f.First != 7 || f.Last != 8 || f.Sealed() != strings.HasSuffix(row.ending, "age") {
			t.Errorf("%+v: %+v, %t", row, f, ok)
		}
	}
	if f, ok := parseFile(ours, stem+"-200.log"+partSuffix, 200); ok {
		t.Errorf("a draft is listed: %+v", f)
	}
}

func TestAFileOfAnEarlierReleaseIsContinuedBySealedOnes(t *testing.T) {
	const name = "000000000007-000000000008-20261123T040001.500Z.log"
	data, err := os.ReadFile("testdata/" + name)
	must(t, err)
	there := Directory(t.TempDir())
	must(t, there.WriteFile(t.Context(), path.Join(historyDir("prod", ours), groupOf(8), name), data))
	put(t, there, 9, 12, identity)
	var told []string
	chain, err := archiveOf(t, identity, &told, there).After(t.Context(), ours, 6, math.MaxInt64)
	must(t, err)
	var values []string
	must(t, chain.Records(func(r backup.Record) error { values = append(values, string(r.Data)); return nil }))
	if got := strings.Join(values, ","); got != "put,gone,again"+strings.Repeat(",a value", 4) || told != nil {
		t.Errorf("%s; told %q", got, told)
	}
}

func TestASealedFileNeverShortensTheLogInSilence(t *testing.T) {
	there, master := Directory(t.TempDir()), Directory(t.TempDir())
	put(t, there, 2, 5, nil)
	put(t, there, 6, 12, identity)
	put(t, master, 6, 9, nil)
	put(t, master, 10, 13, nil)
	for name, opener := range map[string]age.Identity{"none": nil, "another": stranger} {
		var told []string
		asks := func(err error) bool {
			return errors.As(err, new(*failure.ConflictError)) && strings.Contains(err.Error(), "--identity") && told == nil
		}
		a := archiveOf(t, opener, &told, there)
		if _, err := a.After(t.Context(), ours, 1, math.MaxInt64); !asks(err) {
			t.Errorf("%s, to the end: %v; told %q", name, err, told)
		}
		if _, _, err := a.At(t.Context(), ours, eachSecond(8)); !asks(err) {
			t.Errorf("%s, at a time: %v; told %q", name, err, told)
		}
		if chain, err := a.After(t.Context(), ours, 1, 5); err != nil || chain.Last != 5 {
			t.Errorf("%s, to before the sealed file: %+v, %v", name, chain, err)
		}
		a = archiveOf(t, opener, &told, there, master)
		if chain, err := a.After(t.Context(), ours, 1, math.MaxInt64); err != nil || chain.Last != 13 || told != nil {
			t.Errorf("%s, with a master's plain files: %+v, %v; told %q", name, chain, err, told)
		}
		if at, ok, err := a.At(t.Context(), ours, eachSecond(8)); err != nil || !ok || at.Revision != 8 {
			t.Errorf("%s, at a time that a master has: %+v, %v", name, at, err)
		}
	}
}

func TestDamageIsNotTakenForAWrongIdentity(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"the recipient's kind": func(b []byte) []byte { return bytes.Replace(b, []byte("-> m"), []byte("-> n"), 1) },
		"the contents":         func(b []byte) []byte { b[len(b)-20] ^= 1; return b },
		"the end":              func(b []byte) []byte { return b[:len(b)-1] },
	} {
		there := Directory(t.TempDir())
		put(t, there, 2, 5, identity)
		f := put(t, there, 6, 12, identity)
		data, err := there.ReadFile(t.Context(), f.Path)
		must(t, err)
		must(t, there.WriteFile(t.Context(), f.Path, damage(data)))
		var told []string
		chain, err := archiveOf(t, identity, &told, there).After(t.Context(), ours, 1, math.MaxInt64)
		if err != nil || chain.Last != 5 || chain.Beyond == nil || len(told) != 1 || !strings.Contains(told[0], "damaged") {
			t.Errorf("%s: %+v, %v; told %q", name, chain, err, told)
		}
	}
}
