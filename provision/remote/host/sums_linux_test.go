package host

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestARenameKeepsOnlyASumThatStillHolds(t *testing.T) {
	const large = 1 << 20
	for _, row := range []struct {
		name string
		size int
		mode os.FileMode
		// shell runs before the rename, and may replace the programs that it uses.
		shell string
		kept  bool
	}{
		{"a large program", large, 0o755, "", true},
		{"a small one is quickly hashed", large - 1, 0o755, "", false},
		{"an archive", large, 0o644, "", false},
		{"no directory is named", large, 0o755, "unset " + SumsVariable, false},
		{"the directory cannot be made", large, 0o755, SumsVariable + "=/dev/null/sums", false},
		{"somebody writes at once", large, 0o755, `mv() { command mv "$@" && echo >>"$4" && sleep 0.05 && chmod 755 "$4"; }`, false},
		{"somebody replaces it, with the same date", large, 0o755, `mv() { cp -p "$3" "$4" && rm "$3"; }`, false},
		{"the clock has not ticked since the last write", large, 0o755, `touch part; mv() { ln -s "$3" "$4"; }`, false},
	} {
		for _, shell := range []string{"sh", "bash"} {
			dir := t.TempDir()
			part := filepath.Join(dir, "part")
			if err := errors.Join(os.WriteFile(part, make([]byte, row.size), row.mode), os.Chtimes(part, time.Unix(1, 0), time.Unix(1, 0))); err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), shell, "-euc", SumFunctions+row.shell+"\nrename_verified part program SUM\nstamp program")
			cmd.Dir, cmd.Env = dir, append(os.Environ(), SumsVariable+"=sums")
			stamp, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%s, %s: %v: %s", row.name, shell, err, stamp)
			}
			id, _, _ := strings.Cut(string(stamp), " ")
			record, err := os.ReadFile(filepath.Join(dir, "sums", id))
			if (err == nil) != row.kept || row.kept && string(record) != "SUM "+string(stamp) {
				t.Errorf("%s, %s: the record is %q, want one: %t", row.name, shell, record, row.kept)
			}
		}
	}
}
