package duration

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestDurationsAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "+5m": 5 * time.Minute, "1d": Day, "1.5d": 36 * time.Hour, ".5h": 30 * time.Minute, "250ms": 250 * time.Millisecond,
		"30d 12h": 732 * time.Hour, "30d12h": 732 * time.Hour, " 2 days 1 hour ": 49 * time.Hour, "106751d": 106751 * Day,
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%q is %s, %v; want %s", text, got, err, want)
		}
	}
	for want, texts := range map[error][]string{
		ErrSyntax:  {"", "30", "d", "-1d", "1h-5m", "30d 12", "30d x", "30dd", "1M", "3 months", "1,5h", "1..5h", "1e3s"},
		ErrTooLong: {"106752d", "999999d", "106751d 24h", "99999999999999999999s"},
	} {
		for _, text := range texts {
			if got, err := Parse(text); !errors.Is(err, want) {
				t.Errorf("%q is %s, %v; want %v", text, got, err, want)
			}
		}
	}
}

// Every part counts, as arithmetic without a limit has it. A sum that does not fit is an error, and so is a stray word.
func TestRandomDurationsAreExactOrRefused(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 11))
	names := []string{"ms", "s", "seconds", "m", "min", "h", "hour", "d", "days"}
	sizes := []time.Duration{time.Millisecond, time.Second, time.Second, time.Minute, time.Minute, time.Hour, time.Hour, Day, Day}
	space := func() string { return strings.Repeat(" ", random.IntN(2)) }
	fits := map[bool]int{}
	for range 5000 {
		text, sum := "", new(big.Int)
		for range 1 + random.IntN(4) {
			i, quarters := random.IntN(len(names)), random.Int64N(1<<(1+random.IntN(28)))
			text += fmt.Sprint(quarters/4, []string{"", ".25", ".5", ".75"}[quarters%4], space(), names[i], space())
			sum.Add(sum, new(big.Int).Mul(big.NewInt(quarters), big.NewInt(int64(sizes[i]/4))))
		}
		got, err := Parse(text)
		fits[sum.IsInt64()]++
		if sum.IsInt64() && (err != nil || int64(got) != sum.Int64()) || !sum.IsInt64() && !errors.Is(err, ErrTooLong) {
			t.Fatalf("%q is %d, %v; want %s", text, got, err, sum)
		}
		text += []string{"7", " x", "-1h", ", 1h", "."}[random.IntN(5)]
		if got, err := Parse(text); err == nil {
			t.Fatalf("%q is %s", text, got)
		}
	}
	if fits[true] < 500 || fits[false] < 500 {
		t.Errorf("%v proves too little", fits)
	}
}

func TestPrintedDurationsReadBack(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		want := time.Duration(random.Int64N(math.MaxInt64 >> random.IntN(63)))
		for _, text := range []string{Format(want), want.String()} {
			if got, err := Parse(text); err != nil || got != want {
				t.Fatalf("%q is %s, %v", text, got, err)
			}
		}
	}
}
