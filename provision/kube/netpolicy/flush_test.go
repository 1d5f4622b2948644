package netpolicy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestFlushFailsIfTheRulesCannotBeRead(t *testing.T) {
	for save, want := range map[string]string{
		"echo :KUBE-ROUTER-INPUT - [0:0]":                             "-X KUBE-ROUTER-INPUT",
		"echo Table does not exist >&2; exit 1":                       "",
		"echo Parsing nftables rule failed >&2; exit 1":               "may still deny",
		"echo '# Table filter is incompatible, use nft tool instead'": "may still deny",
	} {
		dir := t.TempDir()
		for name, body := range map[string]string{"iptables-save": save, "iptables-restore": "cat", "iptables-nft-save": ":", "iptables-nft-restore": "exit 9"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+body+"\n"), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command(FlushCommand()[0], FlushCommand()[1:]...)
		cmd.Env = []string{"PATH=" + dir + ":/usr/bin:/bin"}
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), want) || (err != nil) != (want == "may still deny") {
			t.Errorf("%s: %v: %s", save, err, out)
		}
	}
}
