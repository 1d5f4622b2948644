//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/s3server"
	"github.com/ha-install/ha-install/test/lab"
)

// What the manual promises of the log of changes.
const (
	lostWithAllMasters = 60 * time.Second
	lostWithALog       = 10 * time.Second
	recorderShare      = 0.02 // of a core
)

const (
	sentMetric = `ha_install_log_timestamp_seconds{cluster="lab",place="s3://backups/of"} `
	logFiles   = templates.BackupDir + "/" + clusterName + "/log/*/*/*.log"
)

// logged is a cluster that sends its log of changes to S3.
type logged struct {
	bucket         *s3server.Server
	path, identity string
	edit           func(document) // turns the log on
}

// moments needs no backup on this machine: all comes from the masters and from the bucket.
func moments(t *testing.T) {
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	l := &logged{identity: filepath.Join(t.TempDir(), "identity")}
	if err := os.WriteFile(l.identity, []byte(id.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	bucket := s3server.NewAt(t, theLab.Gateway, "backups")
	l.bucket = bucket
	l.edit = func(d document) {
		d.spec()["backup"] = map[string]any{"schedule": "24h", "keepDays": 2, "log": true, "recipients": []string{id.Recipient().String()},
			"copies": []map[string]any{{"to": "s3://backups/of", "endpoint": bucket.Endpoint, "credentialsFile": bucket.CredentialsFile, "caFile": bucket.CAFile}}}
	}
	l.path = writeInventory(t, nil, l.edit)
	withoutDefaultBackups(t) // they lack the recipient
	ha(t, "backup", "schedule", "--yes", l.path).want(t, 0)
	for _, p := range []part{
		{"the recorders are light", l.recordersAreLight},
		{"an object as it was", l.objectAsItWas},
		{"the log goes on", l.logGoesOn},
		{"the proof", l.proof},
		{"all data is lost", l.allDataIsLost},
		{"all masters are destroyed", l.allMastersAreDestroyed},
		{"a trial", l.trial},
	} {
		if !t.Run(p.name, func(t *testing.T) {
			l.awaitSafe(t)
			p.run(t)
		}) {
			return
		}
	}
}

// awaitSafe waits until the log has its base, and both have reached the bucket.
func (l *logged) awaitSafe(t *testing.T) {
	t.Helper()
	err := lab.Await(t.Context(), "a log that is safe", 5*time.Minute, func(context.Context) error {
		out := ha(t, "status", "-o", "prometheus", l.path).stdout
		if stamp, found := lineAfter(out, sentMetric); !found || stamp == "0" {
			return fmt.Errorf("status says\n%s", ha(t, "status", l.path).tail())
		}
		if out := ha(t, "status", "-o", "json", l.path).stdout; !strings.Contains(strings.Join(strings.Fields(out), ""), `"copies":[{"place":"s3://backups/of"}]`) {
			return errors.New("the backup is not copied yet")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// lineAfter returns the rest of the line that has a text.
func lineAfter(out, text string) (string, bool) {
	_, rest, found := strings.Cut(out, text)
	rest, _, _ = strings.Cut(rest, "\n")
	return rest, found
}

func (l *logged) recordersAreLight(t *testing.T) {
	used := func() map[string]string {
		return onEach(t, masters, "cat /proc/$(systemctl show --property MainPID --value "+templates.LogService+")/task/*/schedstat | awk '{ns += $1} END {printf \"%.0f\", ns}'")
	}
	ps := startProbes(t, kubeconfigOf(t, l.path))
	before, began := used(), time.Now()
	ps.await(t, 60*fullRate, 5*time.Minute)
	now, took := used(), time.Since(began)
	ps.readBack(t, "writes beside the log")
	for _, name := range masters {
		from, errFrom := strconv.ParseFloat(strings.TrimSpace(before[name]), 64)
		to, errTo := strconv.ParseFloat(strings.TrimSpace(now[name]), 64)
		share := (to - from) / float64(took)
		t.Logf("%s: the recorder used %.2f %% of a core", name, 100*share)
		if errFrom != nil || errTo != nil || share <= 0 || share > recorderShare {
			t.Errorf("%s: %q, then %q ns in %s", name, before[name], now[name], took)
		}
	}
}

func (l *logged) objectAsItWas(t *testing.T) {
	kubectl(t, "create", "configmap", "prices", "--from-literal=tea=3")
	t.Cleanup(func() { deleteConfigMap(t, "prices") })
	kubectl(t, "get", "configmap", "prices") // time for every master to see it
	then := time.Now().UTC().Format("2006-01-02 15:04:05.000 UTC")
	deleteConfigMap(t, "prices")
	err := lab.Await(t.Context(), "a segment after that time", time.Minute, func(context.Context) error {
		r := ha(t, "restore", "objects", "--yes", "--backup-directory", t.TempDir(), "--at", then, "-n", "default", l.path, "configmap/prices")
		if r.code != 0 && !strings.Contains(r.stderr, "the log ends at") {
			t.Fatalf("exit %d\n%s", r.code, r.tail())
		}
		if r.code != 0 {
			return fmt.Errorf("exit %d", r.code)
		}
		t.Log(r.tail())
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if tea := kubectl(t, "get", "configmap", "prices", "-o", "jsonpath={.data.tea}"); tea != "3" {
		t.Errorf("tea costs %q", tea)
	}
}

// allDataIsLost leaves the masters nothing but their logs.
func (l *logged) allDataIsLost(t *testing.T) {
	lost := l.count(t, 100, func() { onEach(t, masters, stopControlPlane+"rm -rf /var/lib/etcd/member; systemctl start kubelet") })
	for _, host := range masters {
		awaitOnHost(t, host, "an etcd that has found no data", "[ -e /var/lib/etcd/member/snap/db ]")
	}
	r := ha(t, "recover", "--backup-directory", t.TempDir(), "--confirm", clusterName, l.path)
	r.want(t, 0)
	if !strings.Contains(r.stdout, "and the log of changes") {
		t.Errorf("recover did not use the log:\n%s", r.stdout)
	}
	t.Log(r.stdout)
	lost(lostWithALog)
}

func (l *logged) allMastersAreDestroyed(t *testing.T) {
	lost := l.count(t, 700, func() { together(t, masters, theLab.PowerOff) })
	recreate(t, baseHosts...)
	r := ha(t, "restore", "--at", "latest", "--identity", l.identity, "--backup-directory", t.TempDir(), "--confirm", clusterName, l.path)
	r.want(t, 0, "and the log of changes")
	t.Logf("restored in %s", r.took.Round(time.Second))
	lost(lostWithAllMasters)
	awaitFaultless(t, l.path, 3*time.Minute)
	l.awaitSafe(t)
}

// count raises a counter ten times a second, and lets a disaster happen after some writes. The
// result checks for how long the acknowledged writes are missing.
func (l *logged) count(t *testing.T, writes int, disaster func()) (lost func(limit time.Duration)) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfigOf(t, l.path))
	if err != nil {
		t.Fatal(err)
	}
	config.QPS, config.Burst, config.Timeout = 10, 1, 3*time.Second
	client := corev1.NewForConfigOrDie(config).ConfigMaps("default")
	deleteConfigMap(t, "counter")
	makeConfigMap(t, "counter")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var acknowledged []time.Time // by the counter's value
	enough, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			patch := fmt.Appendf(nil, `{"data":{"n":"%d"}}`, len(acknowledged))
			if _, err := client.Patch(ctx, "counter", types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
				continue
			}
			if acknowledged = append(acknowledged, time.Now()); len(acknowledged) == writes {
				close(enough)
			}
		}
	}()
	select {
	case <-enough:
	case <-time.After(5 * time.Minute):
		t.Fatal("the counter's writes fail")
	}
	disaster()
	stop()
	<-ended
	return func(limit time.Duration) {
		n, err := strconv.Atoi(kubectl(t, "get", "configmap", "counter", "-o", "jsonpath={.data.n}"))
		if err != nil {
			t.Fatal(err)
		}
		last := len(acknowledged) - 1
		missing := acknowledged[last].Sub(acknowledged[min(n, last)])
		if t.Logf("the counter is %d of %d: %s of acknowledged writes are lost", n, last, missing.Round(100*time.Millisecond)); missing > limit {
			t.Errorf("want %s at most", limit)
		}
		deleteConfigMap(t, "counter")
	}
}
