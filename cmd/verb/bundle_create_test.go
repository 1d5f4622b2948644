package verb

import (
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/bundlecmd"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/fake/mirror/miniature"
)

// says runs a command line, and checks its exit code and its output on either stream.
func says(t *testing.T, line string, wantCode int, texts ...string) (stdout string) {
	t.Helper()
	code, out, errs := run(t, "", strings.Fields(line)...)
	for _, text := range append(texts, "") {
		if code != wantCode || !strings.Contains(out+errs, text) {
			t.Fatalf("%s: exit %d, want %d and %q:\n%s%s", line, code, wantCode, text, out, errs)
		}
	}
	return out
}

func withMirror(t *testing.T) {
	m := miniature.New(t)
	miniature.Serve(t, m, m)
	t.Chdir(t.TempDir())
}

func TestBundleCreate(t *testing.T) {
	withMirror(t)
	const create = "bundle create --kubernetes 1.38 --arch aarch64,X86_64, --distribution Bookworm,debian-12 --skip-signatures Kubectl"
	var made bundlecmd.Created
	out := says(t, create+" -o json", 0, "Kubernetes 1.38 is v1.38.99", "downloaded ", "signatures were skipped")
	if err := json.Unmarshal([]byte(out), &made); err != nil || made.File != "ha-install-bundle-v1.38.99-amd64-arm64.tar" {
		t.Fatalf("%s: %v", out, err)
	}
	says(t, "bundle verify "+made.File, 0, "only sums were checked for kubectl\n")
	says(t, "bundle inspect "+made.File, 0, "https://dl.k8s.io/release/v1.38.99/bin/linux/arm64/kubelet\n  sha256 ",
		"signed by  krel-staging@", "NOT CHECKED", "mirror     http://127.0.0.1:", "packages for debian 12")

	says(t, create+" -o again.tar", 0, "again.tar: Kubernetes v1.38.99")
	first, _ := os.ReadFile(made.File)
	if again, _ := os.ReadFile("again.tar"); string(first) != string(again) {
		t.Error("the same request gave other bytes")
	}

	b, err := bundle.Open(made.File)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	both := b.For(inventory.RoleWorker)
	sbom, _ := io.ReadAll(b.Reader(b.Manifest().Items[0]))
	for _, item := range both {
		if !strings.Contains(string(sbom), item.SHA256) {
			t.Errorf("the SBOM lacks %s", item.Path)
		}
	}
	b.Narrow("arm64")
	if one := b.For(inventory.RoleWorker); 2*len(one) != len(both) || !strings.Contains(one[0].Origin.URL, "/arm64/") {
		t.Errorf("an arm64 worker gets %+v", one)
	}
}

func TestBundleCreateRefusesBeforeItDownloads(t *testing.T) {
	withMirror(t)
	says(t, "bundle create --kubernetes new --arch mips --distribution rhel9 --skip-signatures some --runc 1 --mirror-files ftp://127.0.0.1",
		exitcode.Usage, `"new"`, `"mips"`, "rhel9", `"some"`, "runc: ", "the mirror is not")
	says(t, "bundle create --kubernetes v1.20.0", exitcode.Usage, "supports Kubernetes 1.33")
	says(t, "bundle create -o nowhere/b.tar", exitcode.Usage, "nowhere")
	says(t, "init mine.yaml", 0)
	says(t, "bundle create -o mine.yaml", exitcode.Usage, "is not a bundle")
	says(t, "bundle create --kubernetes v1.38.98", exitcode.Other, "/v1.38.98/", "ha-install versions")
}

func TestVerbsAskUpstreamForReleases(t *testing.T) {
	withMirror(t)
	says(t, "versions", 0, "UPSTREAM HAS", miniature.Version, inventory.TestedVersions[0])
	says(t, "versions -o json", 0, `"v1.38.99"`)
	file := writeInventory(t, func(text string) string { return strings.Replace(text, "  software: {bundle: bundle.tar}\n", "", 1) })
	says(t, "versions "+file, exitcode.Unreachable, miniature.Version)
	says(t, "upgrade --plan --to stable "+file, exitcode.Unreachable, "Kubernetes stable is v1.38.99")
	says(t, "upgrade --plan --to stable "+writeInventory(t, nil), exitcode.Usage, "source bundle")
}
