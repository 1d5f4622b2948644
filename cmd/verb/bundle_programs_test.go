package verb

import (
	"debug/elf"
	"os"
	"path/filepath"
	"testing"

	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestABundleBringsTheMastersPrograms(t *testing.T) {
	withMirror(t)
	dir, arm := t.TempDir(), scenario.ELFHeader()
	t.Setenv(timers.EnvPrograms, dir)
	const create = "bundle create --kubernetes 1.38 --arch amd64,arm64 --distribution none --skip-signatures kubectl -o site.tar"
	says(t, create, 0, "the bundle gets no ha-install for linux/arm64", "GOARCH=arm64 go ")
	arm[18] = byte(elf.EM_AARCH64)
	if err := os.WriteFile(filepath.Join(dir, "ha-install-linux-arm64"), arm, 0o755); err != nil {
		t.Fatal(err)
	}
	says(t, create, 0)
	says(t, "bundle verify site.tar", 0)
	says(t, "bundle inspect site.tar", 0, " ha-install-linux-amd64 ", " ha-install-linux-arm64 ")
}
