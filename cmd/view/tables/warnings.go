package tables

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// briefWarnings shows as many whole warnings as fit beside the screen's other lines, and at least one. It counts the rest.
func briefWarnings(st status.Status, otherLines int) []string {
	const titleLines, leastLines = 2, 4
	warnings := shareLines(st.Warnings, st.Hosts)
	free := max(briefLines-otherLines-titleLines, leastLines)
	shown := 0
	for _, warning := range warnings {
		if free -= len(wrapItem(warning)); shown > 0 && free < 0 {
			break
		}
		shown++
	}
	return section("warnings", warnings, shown, briefLines)
}

// measure matches the figures by which sentences of one kind differ: a time, a duration or a percentage.
var measure = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ?|\b(?:\d+(?:\.\d+)?(?:h|ms|m|s))+\b|\b\d+ %`)

// kindOfLine is what several hosts have to say.
type kindOfLine struct {
	pattern string // the sentence without its host and its figures
	hosts   []string
	texts   []string
}

// shareLines merges the sentences that differ only in their host and their figures. A figure that differs becomes a range.
func shareLines(sentences []string, hosts []facts.Host) (lines []string) {
	var kinds []kindOfLine
	for _, sentence := range sentences {
		host, text, _ := strings.Cut(sentence, ": ")
		if !slices.ContainsFunc(hosts, func(h facts.Host) bool { return h.Name == host }) {
			kinds = append(kinds, kindOfLine{texts: []string{sentence}})
			continue
		}
		pattern := measure.ReplaceAllString(text, "\x00")
		i := slices.IndexFunc(kinds, func(k kindOfLine) bool { return k.pattern == pattern && !slices.Contains(k.hosts, host) })
		if i < 0 {
			kinds, i = append(kinds, kindOfLine{pattern: pattern}), len(kinds)
		}
		kinds[i].hosts, kinds[i].texts = append(kinds[i].hosts, host), append(kinds[i].texts, text)
	}
	for _, k := range kinds {
		lines = append(lines, k.String())
	}
	return lines
}

func (k kindOfLine) String() string {
	if len(k.hosts) == 0 {
		return k.texts[0]
	}
	first, place := k.texts[0], -1
	if rest, aboutOne := strings.CutPrefix(first, "it "); aboutOne && len(k.hosts) > 1 {
		first = "each " + rest
	}
	return format.Some(k.hosts) + ": " + measure.ReplaceAllStringFunc(first, func(string) string {
		place++
		var figures []string
		for _, text := range k.texts {
			figures = append(figures, measure.FindAllString(text, -1)[place])
		}
		low, high := slices.MinFunc(figures, compareFigures), slices.MaxFunc(figures, compareFigures)
		if low == high {
			return low
		}
		return fmt.Sprintf("%s to %s", low, high)
	})
}

// compareFigures compares times as text, which orders them.
func compareFigures(a, b string) int {
	size := func(figure string) int64 {
		if d, err := time.ParseDuration(figure); err == nil {
			return int64(d)
		}
		percent, _ := strconv.ParseInt(strings.TrimSuffix(figure, " %"), 10, 64) // 0 for a time
		return percent
	}
	return cmp.Or(cmp.Compare(size(a), size(b)), cmp.Compare(a, b))
}
