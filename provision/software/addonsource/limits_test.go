package addonsource

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/test/helper/resaved"
)

// tree is write for files in directories.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// chartOf adds a Chart.yaml to files.
func chartOf(name string, files map[string]string) map[string]string {
	files["Chart.yaml"] = "apiVersion: v2\nname: " + name + "\nversion: 1.0.0\n"
	return files
}

func packed(t *testing.T, files map[string]string) string {
	t.Helper()
	var out bytes.Buffer
	zipped, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	archive := tar.NewWriter(zipped)
	for name, text := range files {
		err = errors.Join(err, archive.WriteHeader(&tar.Header{Name: "chart/" + name, Size: int64(len(text)), Mode: 0o644}))
		_, unwritten := archive.Write([]byte(text))
		err = errors.Join(err, unwritten)
	}
	if err := errors.Join(err, archive.Close(), zipped.Close()); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

var manyAliases = "a: &a " + strings.Repeat("x", 1<<20) + "\nb: [" + strings.Repeat("*a, ", 101) + "]\n"

func TestOneLimitForAWholeChart(t *testing.T) {
	zeros, files := strings.Repeat("\x00", 4<<20), map[string]string{}
	for i := range 15 {
		files[fmt.Sprint("zeros", i)] = zeros
	}
	sub := packed(t, chartOf("sub", files)) // 60 MiB
	two := chartOf("top", map[string]string{"charts/a.tgz": sub, "charts/b.tgz": sub})
	for name, r := range map[string]struct {
		chart    string
		tooLarge bool
	}{
		"one subchart":            {tree(t, chartOf("top", map[string]string{"charts/a.tgz": sub, "files/b.tgz": sub})), false},
		"an ignored subchart":     {tree(t, chartOf("top", map[string]string{"charts/a.tgz": sub, "charts/b.tgz": sub, ".helmignore": "b.tgz\n"})), false},
		"two in a directory":      {tree(t, two), true},
		"two in an archive":       {resaved.File(t, packed(t, two)), true},
		"two in a subchart":       {tree(t, chartOf("top", map[string]string{"charts/c.tgz": packed(t, two)})), true},
		"aliases in a subchart's": {tree(t, chartOf("top", map[string]string{"charts/c.tgz": packed(t, chartOf("c", map[string]string{"values.yaml": manyAliases}))})), true},
	} {
		_, err := loader(t).Read(inventory.Addon{Name: "a", Chart: "chart"}, r.chart)
		if errors.Is(err, usertext.ErrTooLarge) != r.tooLarge || (err != nil) != r.tooLarge {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := loader(t).ReadArchive(inventory.Addon{Name: "a", Chart: "chart"}, []byte(packed(t, two))); !errors.Is(err, usertext.ErrTooLarge) {
		t.Errorf("a download: %v", err)
	}
}

func TestLimitsOfObjectsAndAliases(t *testing.T) {
	const object = `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}` + "\n"
	half := strings.Repeat(object, usertext.MaxObjects/2+1)
	documents := strings.ReplaceAll(half+half, "\n", "\n---\n")
	for name, a := range map[string]inventory.Addon{
		"documents":                       {Manifest: resaved.File(t, "---\n"+documents)},
		"JSON":                            {Manifest: resaved.File(t, half+half)},
		"a list":                          {Manifest: resaved.File(t, `{"kind": "List", "items": [`+strings.ReplaceAll(half+half, "\n", ",")+object+"]}")},
		"a list that is refused unparsed": {Manifest: resaved.File(t, "["+strings.Repeat(half, 20))},
		"two files":                       {Manifest: write(t, map[string]string{"a.json": half, "b.json": half})},
		"aliases":                         {Manifest: resaved.File(t, "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\n"+manyAliases)},
		"in values":                       {Chart: "testdata/chart", ValuesFile: resaved.File(t, manyAliases)},
		"a template":                      {Chart: tree(t, chartOf("a", map[string]string{"templates/a.yaml": documents}))},
	} {
		a.Name = "a"
		s, err := loader(t).Load(t.Context(), a)
		if err == nil {
			_, err = s.Render(t.Context(), Target{})
		}
		if !errors.Is(err, usertext.ErrTooLarge) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestResavedValuesAndCharts(t *testing.T) {
	const values, template = "a: 1\n---\nb: 2\n", "{{ fail (toJson .Values) }}\n"
	check := func(form string, a inventory.Addon) {
		t.Helper()
		s, err := loader(t).Load(t.Context(), a)
		if err == nil {
			_, err = s.Render(t.Context(), Target{})
		}
		if !strings.Contains(fmt.Sprint(err), `{"a":1,"b":2}`) {
			t.Errorf("%s: %v", form, err)
		}
	}
	chart := tree(t, chartOf("a", map[string]string{"templates/a.yaml": template}))
	for form, text := range resaved.Saved(values) {
		check(form, inventory.Addon{Name: "a", Chart: chart, ValuesFile: resaved.File(t, text)})
	}
	for _, form := range []string{"Notepad", "PowerShell", "UTF-16 big endian"} {
		files := chartOf("a", map[string]string{"templates/a.yaml": template, "values.yaml": values, ".helmignore": "*.bak\n", "templates/b.bak": "{{"})
		for name, text := range files {
			files[name] = resaved.Encoded(text)[form]
		}
		check("a chart, "+form, inventory.Addon{Name: "a", Chart: tree(t, files)})
	}
	unmarked := tree(t, chartOf("a", map[string]string{"templates/a.yaml": resaved.Unmarked(template)["UTF-16LE"]}))
	_, err := loader(t).Load(t.Context(), inventory.Addon{Name: "a", Chart: unmarked})
	if err == nil || !strings.Contains(err.Error(), "templates/a.yaml: line 1: the file looks like UTF-16 without") {
		t.Errorf("a template without a mark: %v", err)
	}
}

// A new digest would upgrade the release. An unchanged one would keep a release that lacks the second document.
func TestOnlyMisreadValuesGetANewDigest(t *testing.T) {
	for form, text := range resaved.Saved("a: 1\n---\nb: 2\n") {
		f, err := decodeValues([]byte(text))
		misread := form == "PowerShell" || strings.HasPrefix(form, "UTF-16") || form == "CR" || form == "code fence"
		if err != nil || (string(f.summed) != text) != misread {
			t.Errorf("%s: %q, %v", form, f.summed, err)
		}
	}
}
