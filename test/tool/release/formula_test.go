package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

func TestTheFormulaNeedsEveryArchive(t *testing.T) {
	sums := ""
	for i, platform := range allPlatforms {
		name := baseName("v1.2.3", platform) + ".tar.gz"
		sums += fmt.Sprintf("%064d  %s\n", i, name)
		script := exec.CommandContext(t.Context(), "./formula.sh", "https://example.com/ha-install", "v1.2.3")
		script.Stdin = strings.NewReader(sums)
		out, err := script.Output()
		if whole := i == len(allPlatforms)-1; whole != (err == nil) || whole && !strings.Contains(string(out), fmt.Sprintf("/v1.2.3/%s\"\n      sha256 \"%064d\"", name, i)) {
			t.Errorf("with %d archives: %v\n%s", i+1, err, out)
		}
	}
}
