package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestAnImportThatLacksAPlatformIsNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	err := os.CopyFS(".", fstest.MapFS{
		"go.mod":            {Data: []byte("module example\n\ngo 1.27\n")},
		"main.go":           {Data: []byte(`package main; import "example/lib"; func main() { lib.Run() }`)},
		"lib/lib.go":        {Data: []byte("package lib; func Run() { onLinux(); onAMD64() }")},
		"lib/only_linux.go": {Data: []byte("package lib; func onLinux() {}")},
		"lib/only_amd64.go": {Data: []byte("package lib; func onAMD64() {}")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := check(".", "linux/amd64"); err != nil {
		t.Error(err)
	}
	for platform, want := range map[string]string{"darwin/amd64": "undefined: onLinux", "linux/arm64": "undefined: onAMD64"} {
		if err := check(".", platform); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", platform, err, want)
		}
	}
}
