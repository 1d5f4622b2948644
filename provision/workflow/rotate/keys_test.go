package rotate

import (
	"encoding/base64"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/keyring"
)

func TestTheStepsOfAKey(t *testing.T) {
	keys, letters := map[rune]keyring.Key{}, map[string]rune{}
	for _, letter := range "abz" {
		keys[letter], _ = keyring.Secrets.New(keyring.Key{})
		letters[keys[letter].ID] = letter
	}
	kind := encryptionKey()
	kind.New = func(keyring.Key) (keyring.Key, error) { return keys['b'], nil }
	// A ring is its current key, then "+" and the next one, and "-" and each former one. "!" is not loaded.
	holder := func(text string) (m keyHolder) {
		m.ring.Current, m.unloaded = keys[rune(text[0])], strings.HasSuffix(text, "!")
		for i := 1; i+1 < len(text); i += 2 {
			if k := keys[rune(text[i+1])]; text[i] == '+' {
				m.ring.Next = k
			} else {
				m.ring.Former = append(m.ring.Former, k)
			}
		}
		return m
	}
	for _, tt := range []struct{ name, masters, begin, finish string }{
		{"no rotation is under way", "a a a", "a+b b-a", "a"},
		{"one master accepts the new key", "a a+b a", "a+b b-a", "first run was interrupted"},
		{"all accept it", "a+b a+b a+b", "a+b b-a", "first run was interrupted"},
		{"one uses it, and must not go back", "a+b b-a a+b", "b-a", "first run was interrupted"},
		{"all use it", "b-a b-a b-a", "b-a", "b"},
		{"one has dropped the old key, and must not get it again", "b-a b b-a", "--finish, or a restore, was interrupted", "b"},
		{"a restore has added a key in the middle", "a-z a+b-z a-z", "a+b-z b-z-a", "first run was interrupted"},
		{"that restore was interrupted", "a-z a+b a", "a+b-z b-z-a", "first run was interrupted"},
		{"an API server has not read its file", "b-a b-a! b-a", "b-a", "has not restarted"},
		{"one cannot read what another writes", "a b-a a+b", "differ in their key", "differ in their key"},
		{"one has missed the whole rotation", "b b a", "differ in their key", "differ in their key"},
		{"nothing says which key is the newer", "a-b b-a b-a", "differ in their key", "differ in their key"},
	} {
		var masters []keyHolder
		for text := range strings.FieldsSeq(tt.masters) {
			masters = append(masters, holder(text))
		}
		for finish, want := range map[bool]string{false: tt.begin, true: tt.finish} {
			steps, err := kind.steps(masters, finish)
			var got []string
			for _, ring := range steps {
				text := string(letters[ring.Current.ID])
				if ring.HasNext() {
					text += "+" + string(letters[ring.Next.ID])
				}
				for _, k := range ring.Former {
					text += "-" + string(letters[k.ID])
				}
				got = append(got, text)
			}
			if refusal := len(want) > len("a+b-z b-z-a"); refusal != (err != nil) || refusal && !strings.Contains(err.Error(), want) || !refusal && strings.Join(got, " ") != want {
				t.Errorf("%s, finish %t: got %q, %v; want %s", tt.name, finish, got, err, want)
			}
		}
	}
}

func TestWhichPodsHaveOldTokens(t *testing.T) {
	header := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	files := []tokenFile{
		{pod: "renewed", running: true}, {pod: "old", running: true}, {pod: "unreadable", running: true},
		{pod: "starting"}, {pod: "starting with an old one"}, {pod: "of no key", running: true},
	}
	got := podTokens{old: map[string][]string{}}
	got.judge("w-1", files, fmt.Sprintf("1 %s\n2 %s\n5 %[2]s\n6 ???\n", header(`{"kid":"new"}`), header(`{"kid":"old"}`)), "new")
	got.judge("unlisted", []tokenFile{{pod: "elsewhere", running: true}}, "", "new")
	want := podTokens{map[string][]string{"w-1": {"old", "starting with an old one", "of no key"}}, []string{"unreadable", "elsewhere"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
