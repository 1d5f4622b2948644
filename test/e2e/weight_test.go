//go:build e2e

package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/weight"
)

// No make target sets these flags, so each recorded run has the defaults.
var (
	databaseMB = flag.Int64("database", 2000, "megabytes of the database in the suites weight and weight-planned")
	onlyTimes  = flag.Bool("only-times", false, "time the verbs of those suites: no slow links, and no kills")
)

const (
	operatorsRate = 20 * slowline.Mbit
	mastersRate   = 100 * slowline.Mbit
	// commandBytes bounds what a verb sends and reads besides the database.
	commandBytes = 30_000_000
	// repeated is the share of a copy that may pass twice. A transfer that began again after its kill would repeat half.
	repeated = 0.2
	// heavyStart bounds the start of a control plane that loads the database, beside the other two.
	heavyStart = 6 * time.Minute
)

// weightSuite has the repairs. The restores share the backup that has crossed the line.
func weightSuite() []part {
	return append(filled(),
		part{"status and an idle apply", onFullCluster(heavyIdle)},
		part{"recover", onFullCluster(heavyRecover)},
		part{"backup create", onFullCluster(heavyBackup)},
		part{"restore from the operator", onFullCluster(heavyRestoreFromOperator)},
		part{"restore from a master", onFullCluster(heavyRestoreFromMaster)},
		part{"replace", onFullCluster(heavyReplace)},
	)
}

// plannedWeightSuite has the work that no client may notice, and a shutdown.
func plannedWeightSuite() []part {
	return append(filled(),
		part{"etcd defragment", onFullCluster(heavyDefragment)},
		part{"restore objects", onFullCluster(heavyRestoreObjects)},
		part{"shutdown and start", onFullCluster(heavyShutdown)},
		part{"certs rotate-ca", onFullCluster(heavyRotation)},
		part{"upgrade", onFullCluster(heavyUpgrade)}, // last: it leaves changed settings
	)
}

func filled() []part {
	return []part{
		{"a fresh cluster", func(t *testing.T) { needUndisturbed(t) }},
		{"fill", onFullCluster(func(t *testing.T, c fullCluster) { c.wantObjects(t) })},
	}
}

// fullCluster is the lab's cluster with a large database, behind slow links.
type fullCluster struct {
	path       string // an inventory across theLine
	kubeconfig string
	size       int64 // of the database
}

// onFullCluster fills the cluster unless it is full, so a part also runs alone on any healthy cluster.
func onFullCluster(test func(*testing.T, fullCluster)) func(*testing.T) {
	return func(t *testing.T) {
		stop := weight.KeepResident(t.Context(), theLab, masters)
		t.Cleanup(func() {
			if err := stop(); err != nil {
				t.Error(err)
			}
		})
		fromAfar(t, operatorsLine())
		c := fullCluster{path: writeInventory(t, nil, nil)}
		awaitFaultless(t, c.path, heavyStart)
		c.kubeconfig = kubeconfigOf(t, c.path)
		onEach(t, masters, dropOldData)
		var err error
		if c.size, err = weight.Fill(t.Context(), theLab, masters, *databaseMB*1e6); err != nil {
			t.Fatal(err)
		}
		t.Logf("the database has %d MB", c.size/1e6)
		limitLinks(t, mastersRate, masters...)
		t.Cleanup(func() { liftLimits(t) })
		test(t, c)
	}
}

// dropOldData deletes what earlier parts have moved aside or backed up. All hosts share one disk.
const dropOldData = "rm -rf /var/lib/etcd/member.ha-install-* /var/lib/etcd.ha-install-* " +
	"/var/lib/ha-install/backups /var/lib/ha-install/before-change/" + clusterName

func operatorsLine() slowline.Shape {
	if *onlyTimes {
		return slowline.Shape{}
	}
	return slowline.Shape{Up: operatorsRate, Down: operatorsRate}
}

// withoutLimits does work that only prepares a part.
func withoutLimits(t *testing.T, work func()) {
	t.Helper()
	theLine.Reshape(slowline.Shape{})
	limitLinks(t, 0, masters...)
	work()
	theLine.Reshape(operatorsLine())
	limitLinks(t, mastersRate, masters...)
}

func limitLinks(t *testing.T, rate int64, hosts ...string) {
	t.Helper()
	if *onlyTimes {
		return
	}
	for _, host := range hosts {
		if err := linkOf(t, host).Limit(t.Context(), rate); err != nil {
			t.Fatal(err)
		}
	}
}

func liftLimits(t *testing.T) {
	for _, host := range masters {
		link, err := weight.LinkOf(context.Background(), theLab, host)
		if err != nil {
			continue // it is off, and will boot without a limit
		}
		if err := link.Limit(context.Background(), 0); err != nil {
			t.Error(err)
		}
	}
}

func linkOf(t *testing.T, host string) weight.Link {
	t.Helper()
	link, err := weight.LinkOf(t.Context(), theLab, host)
	if err != nil {
		t.Fatal(err)
	}
	return link
}

// counter returns the bytes that have passed somewhere since it was made.
type counter func() int64

func countFromNow(total func() int64) counter {
	before := total()
	return func() int64 { return total() - before }
}

// onTheLine counts both directions of the operator's line.
func onTheLine() counter {
	return countFromNow(func() int64 {
		up, down := theLine.Bytes()
		return up + down
	})
}

// receivedBy counts what reaches any of the hosts.
func receivedBy(t *testing.T, hosts ...string) counter {
	var links []weight.Link
	for _, host := range hosts {
		links = append(links, linkOf(t, host))
	}
	return countFromNow(func() (sum int64) {
		for _, link := range links {
			n, err := link.Received()
			if err != nil {
				t.Error(err)
			}
			sum += n
		}
		return sum
	})
}

// compressed is the size of one copy on its way.
func (c fullCluster) compressed() int64 { return int64(weight.Compressed * float64(c.size)) }

// wantCopies checks that some bytes are that many copies of one size.
func wantCopies(t *testing.T, what string, bytes int64, copies int, size int64) {
	t.Helper()
	t.Logf("%s: %d MB, or %.2f copies of %d MB", what, bytes/1e6, float64(bytes)/float64(size), size/1e6)
	due := float64(copies) * float64(size)
	if got := float64(bytes); got < 0.7*due || got > due+min(due, repeated*float64(size))+commandBytes {
		t.Errorf("%s: %d MB, want %d copies of %d MB", what, bytes/1e6, copies, size/1e6)
	}
}

// killedHalfWay kills a verb when half of a transfer has passed. It calls the functions, and runs the verb again to its end.
func killedHalfWay(t *testing.T, passed counter, whole int64, args []string, between ...func()) result {
	t.Helper()
	if *onlyTimes {
		return timed(t, args...)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var killer sync.Once
	killed := haActing(t, func(_ string, program *os.Process) {
		killer.Do(func() { go killAfter(ctx, program, passed, whole/2) })
	}, args...)
	cancel()
	if killed.code != -1 {
		logSteps(t, killed)
		t.Fatalf("%s ended with exit %d before it was killed, after %d of %d MB\n%s", args[0], killed.code, passed()/1e6, whole/1e6, killed.tail())
	}
	t.Logf("%s was killed after %s, at %d of %d MB", args[0], killed.took.Round(time.Second), passed()/1e6, whole/1e6)
	logSteps(t, killed)
	time.Sleep(time.Second) // until the hosts have released the lock
	for _, f := range between {
		f()
	}
	return timed(t, args...)
}

func killAfter(ctx context.Context, program *os.Process, passed counter, bytes int64) {
	err := lab.Await(ctx, "the transfer", cliLimit, func(context.Context) error {
		if n := passed(); n < bytes {
			return fmt.Errorf("%d bytes have passed", n)
		}
		return nil
	})
	if err == nil {
		_ = program.Kill() // it may have exited
	}
}

// timed runs a verb that must succeed, and logs its time, its notices and its longer steps. The arguments ask for JSON.
func timed(t *testing.T, args ...string) result {
	t.Helper()
	r := ha(t, args...)
	r.want(t, 0)
	t.Logf("%s %s took %s", args[0], filepath.Base(args[1]), r.took.Round(100*time.Millisecond))
	logSteps(t, r)
	return r
}

func logSteps(t *testing.T, r result) {
	t.Helper()
	for _, e := range r.events(t) {
		if e.Kind == "notice" && !strings.HasPrefix(e.Message, "QUORUM") {
			t.Logf("%s: %.240s", e.Phase, e.Message)
		}
	}
	for _, span := range spansOf(t, r) {
		if span.took() > 3*time.Second {
			t.Logf("%-24s %-6s %s", span.phase, span.host, span.took().Round(100*time.Millisecond))
		}
	}
}

func (c fullCluster) endpoint(t *testing.T) *rest.Config {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", c.kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	return config
}

// outageOf does some work that takes the API away, or finds it away.
func (c fullCluster) outageOf(t *testing.T, work func()) weight.Outage {
	t.Helper()
	outage, err := weight.LongestOutage(t.Context(), c.endpoint(t), theLine, func() error {
		work()
		return nil
	})
	if err != nil || outage.Lasted == 0 {
		t.Fatalf("an outage of %s: %v", outage.Lasted, err)
	}
	t.Logf("no API for %s", outage.Lasted.Round(100*time.Millisecond))
	return outage
}

// wantObjects counts the fixture's objects through the API.
func (c fullCluster) wantObjects(t *testing.T) {
	t.Helper()
	client := metadata.NewForConfigOrDie(c.endpoint(t))
	for resource, want := range map[string]int{"namespaces": weight.Namespaces, "configmaps": weight.ConfigMaps, "pods": weight.Pods} {
		kind := client.Resource(schema.GroupVersionResource{Version: "v1", Resource: resource})
		list, err := kind.List(t.Context(), metav1.ListOptions{LabelSelector: weight.Label})
		if err != nil {
			t.Fatal(err)
		}
		if len(list.Items) != want {
			t.Errorf("%d %s, want %d", len(list.Items), resource, want)
		}
	}
}

// wantWhole checks the cluster, its objects, and that no member has lost values.
func (c fullCluster) wantWhole(t *testing.T) {
	t.Helper()
	awaitFaultless(t, c.path, heavyStart)
	c.wantObjects(t)
	for _, m := range membersOf(t, c.path).Members {
		if m.DBInUse < *databaseMB*1e6*9/10 {
			t.Errorf("%s uses only %d MB of its database", m.Host, m.DBInUse/1e6)
		}
	}
}
