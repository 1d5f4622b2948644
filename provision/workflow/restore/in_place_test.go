package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/etcddata"
)

func TestResumableAndCompletedNotes(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 11, 23, 4, minute, 0, 0, time.UTC) }
	old := state.RestoreNote{Token: "old", SHA256: "s", Cluster: "c", Began: at(1)}
	young := state.RestoreNote{Token: "young", SHA256: "s", Cluster: "c", Began: at(2)}
	done, other, fewer := young, old, old
	done.Done, other.SHA256, fewer.Cluster = true, "other", "fewer"
	for _, test := range []struct {
		says      string
		notes     map[string]state.RestoreNote
		adopted   string // its token
		completed string
	}{
		{"there is none", nil, "", ""},
		{"one master has it", map[string]state.RestoreNote{"cp-2": old}, "old", ""},
		{"a restore was superseded by another", map[string]state.RestoreNote{"cp-1": young, "cp-2": old, "cp-3": old}, "young", ""},
		{"it is of another snapshot", map[string]state.RestoreNote{"cp-1": other}, "", ""},
		{"it is of other masters", map[string]state.RestoreNote{"cp-1": fewer}, "", ""},
		{"the last master was not told that all is done", map[string]state.RestoreNote{"cp-1": done, "cp-2": done, "cp-3": young}, "young", ""},
		{"all is done", map[string]state.RestoreNote{"cp-1": done, "cp-2": done, "cp-3": done}, "", "young"},
		{"all is done, but a master was reinstalled", map[string]state.RestoreNote{"cp-1": done, "cp-2": done}, "", ""},
	} {
		token := func(n *state.RestoreNote) string {
			if n == nil {
				return ""
			}
			return n.Token
		}
		if got := token(resumableNote(test.notes, "s", "c")); got != test.adopted {
			t.Errorf("%s: %q is resumed, want %q", test.says, got, test.adopted)
		}
		if got := token(completedNote(test.notes, 3, "s")); got != test.completed {
			t.Errorf("%s: %q is done, want %q", test.says, got, test.completed)
		}
	}
}

func TestCheckBackupVersions(t *testing.T) {
	source := func(etcdVersion, kubernetes string) etcddata.Source {
		return etcddata.Source{Manifest: backup.Manifest{EtcdVersion: etcdVersion, KubernetesVersion: kubernetes}}
	}
	for _, test := range []struct {
		says   string
		source etcddata.Source
		seen   state.Master
		want   string // "" for none
	}{
		{"all the same", source("3.6.8", "v1.36.3"), state.Master{RestoreFacts: state.RestoreFacts{Etcdutl: "3.6.8"}, Tags: map[string]string{"etcd": "3.6.8-0", "kube-apiserver": "v1.36.3"}}, ""},
		{"the backup is from the minor before", source("3.5.24", "v1.35.4"), state.Master{RestoreFacts: state.RestoreFacts{Etcdutl: "3.6.8"}, Tags: map[string]string{"etcd": "3.6.8-0", "kube-apiserver": "v1.36.3"}}, ""},
		{"the backup is from a newer etcd", source("3.7.0", "v1.36.3"), state.Master{RestoreFacts: state.RestoreFacts{Etcdutl: "3.6.8"}}, "the backup is from etcd 3.7.0"},
		{"the backup is from a newer Kubernetes", source("3.6.8", "v1.37.0"), state.Master{RestoreFacts: state.RestoreFacts{Etcdutl: "3.6.8"}, Tags: map[string]string{"kube-apiserver": "v1.36.3"}}, "the backup is from Kubernetes v1.37.0"},
		{"two minors lie between", source("3.6.8", "v1.34.4"), state.Master{RestoreFacts: state.RestoreFacts{Etcdutl: "3.6.8"}, Tags: map[string]string{"kube-apiserver": "v1.36.3"}}, "the backup is from Kubernetes v1.34.4"},
		{"the tool is another minor's", source("3.6.8", ""), state.Master{RestoreFacts: state.RestoreFacts{Etcdutl: "3.6.8"}, Tags: map[string]string{"etcd": "3.5.24-0"}}, "has etcdutl 3.6.8 and runs etcd 3.5.24-0"},
		{"no tool", source("3.6.8", ""), state.Master{}, "has no etcdutl"},
		{"a mirror's tag", source("3.6.8", ""), state.Master{RestoreFacts: state.RestoreFacts{Etcdutl: "3.6.8"}, Tags: map[string]string{"etcd": "our-build"}}, ""},
	} {
		text := ""
		for _, err := range checkBackupVersions("cp-1", test.source, test.seen) {
			text += err.Error()
		}
		if test.want == "" && text != "" || !strings.Contains(text, test.want) {
			t.Errorf("%s: %q, want %q", test.says, text, test.want)
		}
	}
}

func TestOnlyTestedVersionsSkipAMinor(t *testing.T) {
	for _, row := range []struct {
		reader, writer string
		want           bool
	}{{"v1.37.3", "v1.35.4", true}, {"v1.38.0", "v1.35.4", false}, {"v1.99.0", "v1.97.0", false}, {"v1.99.0", "v1.98.0", true}} {
		if readsDataOf(row.reader, row.writer) != row.want {
			t.Errorf("%+v", row)
		}
	}
}
