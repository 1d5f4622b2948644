package hostfiles

import (
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestSumOfAFile(t *testing.T) {
	const empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	if got := Sum(host.File{}); got != empty {
		t.Errorf("empty file: %s", got)
	}
	if got := Sum(host.File{Sum: "abc", Content: []byte("x")}); got != "abc" {
		t.Errorf("a sum that is given: %s", got)
	}
}
