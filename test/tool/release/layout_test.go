package main

import (
	"debug/elf"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/timers"
)

// checkMastersPrograms asks the installed program's own search for a build of each architecture.
func checkMastersPrograms(t *testing.T, program string) {
	t.Helper()
	before := timers.ExecutablePath
	defer func() { timers.ExecutablePath = before }()
	timers.ExecutablePath = func() (string, error) { return program, nil }
	t.Setenv(timers.EnvPrograms, "")
	for _, arch := range []string{"amd64", "arm64"} {
		if _, err := timers.FindProgram("v1.2.3", arch, false); err != nil {
			t.Error(err)
		}
	}
}

func standIn(machine elf.Machine) []byte {
	head := make([]byte, 64)
	copy(head, "\x7fELF\x02\x01\x01")
	head[16], head[18], head[20] = byte(elf.ET_EXEC), byte(machine), 1
	return head
}

func TestEveryArchiveBringsTheMastersPrograms(t *testing.T) {
	r := release{source: source{time: time.Unix(1, 0)}, work: t.TempDir()}
	linux := map[string][]byte{"linux/amd64": standIn(elf.EM_X86_64), "linux/arm64": standIn(elf.EM_AARCH64)}
	for _, platform := range allPlatforms {
		if err := errors.Join(os.MkdirAll(filepath.Dir(r.compiled(platform)), 0o755), os.WriteFile(r.compiled(platform), linux[platform], 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	for _, platform := range allPlatforms {
		root := t.TempDir()
		err := r.layOut(platform)
		files, listing := listFiles(r.prefix())
		if err := errors.Join(err, listing, r.writeArchive(root+"/release", files)); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), "tar", "-xzf", root+"/release.tar.gz", "-C", root).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		checkMastersPrograms(t, root+"/release/bin/ha-install")
		if want := map[bool]int{true: 2, false: 3}[linux[platform] != nil]; len(files) != want {
			t.Errorf("%s has a program twice: %q", platform, files)
		}
	}
}
