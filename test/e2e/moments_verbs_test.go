//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/lab"
)

// mark is a time at which the ConfigMap "stage" had a value.
type mark struct {
	value string
	at    time.Time
}

func setMark(t *testing.T, value string) mark {
	t.Helper()
	kubectl(t, "patch", "configmap", "stage", "-p", fmt.Sprintf(`{"data":{"during":%q}}`, value))
	kubectl(t, "get", "configmap", "stage") // time for every master to see it
	m := mark{value, time.Now()}
	kubectl(t, "patch", "configmap", "stage", "-p", `{"data":{"during":"nothing"}}`)
	return m
}

// logGoesOn marks a moment in the middle of each operation, and then reads all those moments back.
func (l *logged) logGoesOn(t *testing.T) {
	makeConfigMap(t, "stage")
	turnOff(t, "cp-2")
	time.Sleep(gapLimit())
	marks := []mark{setMark(t, "a dead master")}
	l.awaitSent(t, marks[0].at)
	turnOn(t, "cp-2")
	awaitFaultless(t, l.path, 3*time.Minute)

	changed := writeInventory(t, nil, func(d document) {
		l.edit(d)
		flag := map[string]any{"extraArgs": []any{map[string]any{"name": "max-wals", "value": "6"}}}
		etcd := map[string]any{"etcd": map[string]any{"local": flag}}
		d.spec()["kubeadm"] = fields.Merge(map[string]any{"clusterConfiguration": etcd}, section(d.spec(), "kubeadm"))
	})
	if err := os.Rename(changed, l.path); err != nil { // the later parts need it, too
		t.Fatal(err)
	}
	marks = append(marks, markDuring(t, "upgrade", "upgrade", "--yes", "--backup-directory", t.TempDir(), l.path))
	bareAgain(t, "cp-3")
	marks = append(marks, markDuring(t, "replace", "replace", "--confirm", "cp-3", "--backup-directory", t.TempDir(), l.path, "cp-3"))
	for _, verb := range []string{encryptionVerb, tokenVerb, "rotate-ca"} {
		marks = append(marks, markDuring(t, verb, "certs", verb, l.path))
		marks = append(marks, markDuring(t, verb+" finish", "certs", verb, "--finish", l.path))
	}

	l.awaitSent(t, time.Now())
	store := t.TempDir()
	for _, m := range marks {
		at := m.at.UTC().Format(time.RFC3339Nano)
		r := ha(t, "backup", "objects", "--at", at, "--identity", l.identity, "--directory", store, "-n", "default", "-o", "yaml", l.path, "configmap/stage")
		if r.code != 0 || !strings.Contains(r.stdout, "during: "+m.value+"\n") {
			t.Errorf("the moment during %s: exit %d\n%s", m.value, r.code, r.tail())
		}
	}
	deleteConfigMap(t, "stage")
}

// markDuring runs a verb, and sets a mark when the second of the masters has finished a step, or else at its end.
func markDuring(t *testing.T, value string, args ...string) (m mark) {
	t.Helper()
	var changed []string
	r := haActing(t, func(line string, _ *os.Process) {
		e := parseEvent(t, line)
		if e.Kind == "finished" && slices.Contains(masters, e.Host) && !slices.Contains(changed, e.Host) {
			changed = append(changed, e.Host)
		}
		if len(changed) > 1 && m.value == "" {
			m = setMark(t, value)
		}
	}, append(args, "-o", "json")...)
	r.want(t, 0)
	t.Logf("%s took %s", value, r.took.Round(time.Second))
	if m.value == "" {
		m = setMark(t, value)
	}
	return m
}

// awaitSent waits until the bucket has a change that is newer than a time.
func (l *logged) awaitSent(t *testing.T, after time.Time) {
	t.Helper()
	err := lab.Await(t.Context(), "the log to reach the bucket", 5*time.Minute, func(context.Context) error {
		stamp, _ := lineAfter(ha(t, "status", "-o", "prometheus", l.path).stdout, sentMetric)
		if seconds, err := strconv.ParseFloat(stamp, 64); err != nil || int64(seconds) <= after.Unix() {
			time.Sleep(2 * time.Second)
			return fmt.Errorf("its newest change is of %q, not after %d", stamp, after.Unix())
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, ha(t, "status", l.path).tail())
	}
}

func (l *logged) proof(t *testing.T) {
	r := ha(t, "backup", "verify", "--prove", "--identity", l.identity, "--directory", t.TempDir(), l.path)
	wantPrinted(t, r, 0, "stored objects of the backup at s3://backups/of can be read")
	t.Logf("the proof took %s\n%s", r.took.Round(time.Second), r.stderr)
}

// trial restores production's newest state to bare hosts, with production's own inventory. It leaves that cluster.
func (l *logged) trial(t *testing.T) {
	kubectlShell(t, "$k create namespace shop && $k -n shop create deployment web --image "+echoImage)
	l.awaitSent(t, time.Now())
	recreate(t, baseHosts...)
	before := l.inBucket(t)
	r := ha(t, "restore", "--trial", "--at", "latest", "--identity", l.identity, "--backup-directory", t.TempDir(), "--confirm", clusterName, l.path)
	r.want(t, 0)
	awaitFaultless(t, l.path, 3*time.Minute)
	awaitOnHost(t, "cp-1", "the trial's own log", "ls "+logFiles)
	time.Sleep(lostWithAllMasters + 15*time.Second) // production would have sent its log and its first backup by now
	if now := l.inBucket(t); !slices.Equal(now, before) {
		t.Errorf("the bucket had %q, and has %q", before, now)
	}
	if pods := kubectl(t, "-n", "shop", "get", "pods", "-o", "name"); pods != "" {
		t.Errorf("a workload has started unasked: %s", pods)
	}
	kubectl(t, "label", "namespace", "shop", "ha-install.io/trial=run")
	kubectl(t, "-n", "shop", "rollout", "restart", "deployment/web")
	kubectl(t, "-n", "shop", "rollout", "status", "deployment/web", "--timeout=55s")
}

func (l *logged) inBucket(t *testing.T) (keys []string) {
	t.Helper()
	for object := range l.bucket.Client.ListObjects(t.Context(), "backups", minio.ListObjectsOptions{Recursive: true}) {
		if object.Err != nil {
			t.Fatal(object.Err)
		}
		keys = append(keys, object.Key)
	}
	return keys
}
