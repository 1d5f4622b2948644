package hostlist

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func pick[T any](random *rand.Rand, among ...T) T { return among[random.IntN(len(among))] }

// awkwardText has what shells, YAML and JSON give a meaning to.
func awkwardText(random *rand.Rand) (text string) {
	for range random.IntN(5) {
		text += pick(random, "a", "no", "null", "0", "1.30", "1e3", "~", " ", "\t", "#", "'", `"`, `\`, "=", ":", ",", "-", "/", ".", "[", "{", "*", "é", "😀")
	}
	return text
}

func TestQuotedWordsComeBack(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 7))
	for range 2000 {
		var words []string
		line := ""
		for range 1 + random.IntN(4) {
			word := awkwardText(random)
			words = append(words, word)
			line += pick(random,
				"'"+strings.ReplaceAll(word, "'", `'\''`)+"'",
				`"`+strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(word)+`"`,
				"''"+strings.NewReplacer(`\`, `\\`, `"`, `\"`, "'", `\'`, " ", `\ `, "\t", "\\\t", "#", `\#`).Replace(word),
			) + pick(random, " ", "\t", "  ")
		}
		if got, err := shellWords(line + pick(random, "", "# it's a comment")); err != nil || !slices.Equal(got, words) {
			t.Fatalf("%s: got %q, want %q; error %v", line, got, words, err)
		}
	}
}

func TestWrittenTextStaysText(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 7))
	for range 2000 {
		text := awkwardText(random)
		var got []any
		if err := yaml.Unmarshal([]byte("- "+quoted(text)+"\n- ["+quoted(text)+"]"), &got); err != nil || !reflect.DeepEqual(got, []any{text, []any{text}}) {
			t.Fatalf("%q is written %s, and read as %#v; error %v", text, quoted(text), got, err)
		}
	}
}

func randomDocument(random *rand.Rand, depth int) any {
	fields, items := map[string]any{}, []any{}
	for range random.IntN(1 + depth) {
		fields[awkwardText(random)], items = randomDocument(random, depth-1), append(items, randomDocument(random, depth-1))
	}
	return pick[any](random, fields, items, awkwardText(random), nil)
}

// decoded returns v as encoding/json would.
func decoded(v *value) any {
	switch v.kind {
	case mapping:
		fields := map[string]any{}
		for key, field := range v.fields {
			fields[key] = decoded(field)
		}
		return fields
	case list:
		items := []any{}
		for _, item := range v.items {
			items = append(items, decoded(item))
		}
		return items
	case null:
		return nil
	}
	return v.text
}

func TestJSONIsReadAsByTheStandardLibrary(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 7))
	for range 500 {
		want := []any{randomDocument(random, 3)}
		text, err := json.MarshalIndent(want, "", pick(random, "", "\t"))
		if err != nil {
			t.Fatal(err)
		}
		if v, err := parseJSON("f", text); err != nil || !reflect.DeepEqual(decoded(v), any(want)) {
			t.Fatalf("%s: error %v", text, err)
		}
		damaged := slices.Clone(text)
		damaged[random.IntN(len(text))] = pick[byte](random, ' ', ',', ':', '"', '{', '}', '[', ']')
		if _, err := parseJSON("f", damaged); (err == nil) != json.Valid(damaged) {
			t.Fatalf("%s: error %v", damaged, err)
		}
	}
}

// A damaged file gives errors or an inventory that is YAML. It never gives a panic or a secret.
func TestDamagedFiles(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 7))
	for _, name := range slices.Sorted(maps.Keys(samples)) {
		s := openSample(t, name)
		whole := bytes.SplitAfter(s.Data, []byte("\n"))
		for range 300 {
			lines := slices.Clone(whole)
			for range 1 + random.IntN(3) {
				i := random.IntN(len(lines))
				at := random.IntN(len(lines[i]) + 1)
				lines[i] = pick(random, nil, pick(random, whole...), slices.Concat(lines[i][:at], []byte("\n")), slices.Concat(lines[i][:at], []byte(awkwardText(random)), lines[i][at:]))
			}
			s.Data = bytes.Join(lines, nil)
			got := everything(s)
			text, _, written := strings.Cut(got, "\n---\n")
			if err := yaml.UnmarshalStrict([]byte(text), new(map[string]any)); written && err != nil || strings.Contains(got, secret) {
				t.Fatalf("%s\ngives\n%s\nerror %v", s.Data, got, err)
			}
		}
	}
}
