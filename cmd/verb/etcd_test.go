package verb

import (
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestEtcdOfUnreachableHosts(t *testing.T) {
	file := writeInventory(t, nil)
	for _, args := range [][]string{{"etcd", "members", file}, {"etcd", "alarms", "list", file}} {
		if code, _, errOut := run(t, "", args...); code != exitcode.Unknown {
			t.Errorf("%q: exit code %d, %s", args, code, errOut)
		}
	}
	for _, args := range [][]string{{"etcd", "move-leader", file}, {"etcd", "move-leader", "--plan", file, "cp-1"}} {
		if code, _, errOut := run(t, "", args...); code != exitcode.Unreachable {
			t.Errorf("%q: exit code %d, %s", args, code, errOut)
		}
	}
	for _, args := range [][]string{{"etcd", "move-leader"}, {"etcd", "move-leader", file, "cp-1", "cp-2"}, {"etcd", "defrag", file}, {"etcd", "alarms", "list"}} {
		if code, _, errOut := run(t, "", args...); code != exitcode.Usage {
			t.Errorf("%q: exit code %d, %s", args, code, errOut)
		}
	}
}
