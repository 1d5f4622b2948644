package main

import (
	"testing"
	"time"
)

// ascending are git's descriptions with their package versions, oldest first.
var ascending = [][2]string{
	{"abc123", "0.0.0~1000.gabc123"},
	{"abc123-dirty", "0.0.0~1000.gabc123+dirty"},
	{"v1.2.3-rc.1", "1.2.3~rc.1"},
	{"v1.2.3-rc.1-4-gabc", "1.2.3~rc.1+4.gabc"},
	{"v1.2.3", "1.2.3"},
	{"v1.2.3-9-gfff", "1.2.3+9.gfff"},
	{"v1.2.3-10-gabc-dirty", "1.2.3+10.gabc+dirty"},
	{"v1.2.4-dirty", "1.2.4+dirty"},
}

func TestPackageVersion(t *testing.T) {
	for _, row := range append([][2]string{{"v1.2", ""}, {"v1.2.3_x", ""}}, ascending...) {
		if got, err := packageVersion(row[0], time.Unix(1000, 0)); got != row[1] || (err != nil) != (row[1] == "") {
			t.Errorf("%s: got %q, %v, want %q", row[0], got, err, row[1])
		}
	}
}
