package advice

import (
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestLines(t *testing.T) {
	for want, got := range map[string]string{
		"ha-install reboot INVENTORY":                     New("ha-install reboot INVENTORY %s").String(),
		"ha-install replace --with a,b 'my prod' c d":     New("ha-install replace --with %s INVENTORY %s", "a,b", "c", "d").Line("my prod"),
		"ha-install restore p --from '/b INVENTORY/%s x'": New("ha-install restore INVENTORY --from %s", "/b INVENTORY/%s x").Line("p"),
		"ha-install apply ./-p.yaml":                      New("ha-install apply INVENTORY").Line("-p.yaml"),
		"the INVENTORY: delete a, b from the inventory; ha-install apply p.": Say("the INVENTORY: ").Unlist([]string{"a", "b"}).Say("; ").
			Then(Run(New("ha-install apply INVENTORY")).Say(".")).Line("p"),
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestEqualAdviceIsEqual(t *testing.T) {
	text := func(name string) Text { return Say("run ").Run(New("kubectl describe node %s", name)).Say(".") }
	a, again, b := text("a"), text("a"), text("b")
	if a != again || a == b {
		t.Error("texts are not compared by their content")
	}
}

// The alphabet would make a shell that gets it without quotes print other words, but run nothing harmful.
func TestAShellGetsEachArgumentBack(t *testing.T) {
	pieces := []string{" ", "'", `"`, `\`, "$", "$(echo x)", "`", "*", "?", "~", "#", ";", "&", "|", "(", ")", "\n", "\t", "!", "{a,b}", "=", ", ", "%s", "INVENTORY", "ä", "x"}
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() (word string) {
		for range random.IntN(6) {
			word += pieces[random.IntN(len(pieces))]
		}
		return word
	}
	var script, want []string
	for range 500 {
		first, inventory, rest := draw(), draw(), []string{draw(), draw()}
		script = append(script, New("show %s INVENTORY %s", append([]string{first}, rest...)...).Line(inventory))
		want = append(append(want, first, inventory), rest...)
	}
	sh := exec.CommandContext(t.Context(), "sh")
	sh.Dir, sh.Stdin = t.TempDir(), strings.NewReader(`show() { printf '%s\0' "$@"; }`+"\n"+strings.Join(script, "\n"))
	out, err := sh.Output()
	if got := list(out).items(); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v\ngot  %q\nwant %q", err, got, want)
	}
}
