// Package hostrange expands patterns such as w-[01:40] as Ansible does.
package hostrange

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Limit is the most names that one pattern may stand for.
const Limit = 1000

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

var (
	errForm    = errors.New("a range is written [FIRST:LAST] or [FIRST:LAST:STEP], with numbers or single letters")
	errTooMany = fmt.Errorf("the range has more than %d hosts", Limit)
)

// Has reports whether text is meant as a pattern.
func Has(text string) bool { return strings.Contains(text, "[") }

// Expand returns the names of a pattern. Of several ranges, the last one counts fastest. Unlike
// Ansible, it rejects a range without names. Errors do not quote the pattern.
func Expand(pattern string) ([]string, error) {
	names := []string{""}
	for {
		head, rest, found := strings.Cut(pattern, "[")
		items := []string{""}
		if found {
			bounds, tail, closed := strings.Cut(rest, "]")
			if !closed {
				return nil, errForm
			}
			var err error
			if items, err = itemsOf(bounds); err != nil {
				return nil, err
			}
			pattern = tail
		}
		if len(names)*len(items) > Limit {
			return nil, errTooMany
		}
		longer := make([]string, 0, len(names)*len(items))
		for _, name := range names {
			for _, item := range items {
				longer = append(longer, name+head+item)
			}
		}
		if len(longer[0]) > maxLength {
			return nil, fmt.Errorf("the name has more than %d characters", maxLength)
		}
		if names = longer; !found {
			return names, nil
		}
	}
}

// maxLength is that of a DNS name.
const maxLength = 253

// itemsOf expands what stands between the brackets.
func itemsOf(bounds string) ([]string, error) {
	parts := strings.Split(bounds, ":")
	if len(parts) == 2 {
		parts = append(parts, "1")
	}
	if len(parts) != 3 {
		return nil, errForm
	}
	if parts[0] == "" {
		parts[0] = "0"
	}
	first, last, step := number(parts[0]), number(parts[1]), number(parts[2])
	format := strconv.Itoa
	switch width := len(parts[0]); {
	case width == 1 && len(parts[1]) == 1 && first < 0 && last < 0:
		first, last = strings.Index(letters, parts[0]), strings.Index(letters, parts[1])
		format = func(i int) string { return letters[i : i+1] }
	case width > 1 && parts[0][0] == '0':
		if len(parts[1]) != width {
			return nil, errors.New("with leading zeros, both ends of a range need the same number of digits")
		}
		format = func(i int) string { return fmt.Sprintf("%0*d", width, i) }
	}
	switch {
	case first < 0 || last < 0 || step < 1:
		return nil, errForm
	case first > last:
		return nil, errors.New("the range ends before it begins")
	case (last-first)/step >= Limit:
		return nil, errTooMany
	}
	var items []string
	for i := first; i <= last; i += step {
		items = append(items, format(i))
	}
	return items, nil
}

// number returns -1 for anything but a decimal number that is small enough to add to another.
func number(text string) int {
	n, err := strconv.ParseUint(text, 10, 30)
	if err != nil {
		return -1
	}
	return int(n)
}
