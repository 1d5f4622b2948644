//go:build e2e

package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	_ "github.com/lib/pq"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ha-install/ha-install/test/lab"
)

// The names and the port are those of test/lab/software/database.yaml.
const (
	ledgerNamespace = "ledger"
	ledgerInstances = "cnpg.io/podRole=instance"
	ledgerPort      = 30432
)

// ledger is a client of the tenants' database, outside the cluster. It inserts five rows a second
// and remembers those that were acknowledged. It also counts the instances that are ready.
type ledger struct {
	password string

	mu           sync.Mutex
	workers      []*sql.DB // the same database, through each worker's node port
	api          *kubernetes.Clientset
	acknowledged []int64
	span         ledgerSpan
}

// ledgerSpan is what the client saw since the last check.
type ledgerSpan struct {
	stopped      bool // on purpose
	rows, failed int
	lastRow      time.Time
	longestGap   time.Duration
	counts       int
	noneReady    []string // times
}

func startLedger(t *testing.T, kubeconfig string) *ledger {
	t.Helper()
	l := &ledger{api: clientAnywhere(t, kubeconfig)}
	login, err := l.api.CoreV1().Secrets(ledgerNamespace).Get(t.Context(), "ledger-app", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	l.password = string(login.Data["password"])
	l.findWorkers(t)
	l.await(t, "a table", func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS entries (id bigint PRIMARY KEY)")
		return err
	})
	l.span.lastRow = time.Now()
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	all.Go(func() { every(ctx, 200*time.Millisecond, l.insert) })
	all.Go(func() { every(ctx, 500*time.Millisecond, l.count) })
	t.Cleanup(func() { cancel(); all.Wait() })
	return l
}

// findWorkers uses the addresses that the workers have now.
func (l *ledger) findWorkers(t *testing.T) {
	t.Helper()
	var all []*sql.DB
	for _, name := range tenantWorkers {
		db, err := sql.Open("postgres", fmt.Sprintf("host=%s port=%d user=app password=%s dbname=app sslmode=disable connect_timeout=2", addressNow(t, name), ledgerPort, l.password))
		if err != nil {
			t.Fatal(err)
		}
		db.SetConnMaxLifetime(2 * time.Second) // to follow a switchover
		t.Cleanup(func() { _ = db.Close() })
		all = append(all, db)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.workers = all
}

// checkAfterOutage is check for a database that had to stop.
func (l *ledger) checkAfterOutage(t *testing.T, what string) {
	t.Helper()
	err := lab.Await(t.Context(), "the database", 5*time.Minute, func(context.Context) error { return l.try(insertEntry(time.Now().UnixNano())) })
	if err != nil {
		t.Fatal(err)
	}
	l.mu.Lock()
	l.span.stopped = true
	l.mu.Unlock()
	l.check(t, what)
}

// use switches to another kubeconfig, as a new CA demands.
func (l *ledger) use(t *testing.T, kubeconfig string) {
	t.Helper()
	api := clientAnywhere(t, kubeconfig)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.api = api
}

// try runs a statement through one worker after the other, until it succeeds.
func (l *ledger) try(statement func(context.Context, *sql.DB) error) (err error) {
	l.mu.Lock()
	workers := l.workers
	l.mu.Unlock()
	for _, db := range workers {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		done := make(chan error, 1)
		go func() { done <- statement(ctx, db) }() // the driver cannot cancel a statement to a host that is off
		select {
		case err = <-done:
		case <-ctx.Done():
			err = ctx.Err()
		}
		cancel()
		if err == nil {
			return nil
		}
	}
	return err
}

func (l *ledger) await(t *testing.T, what string, statement func(context.Context, *sql.DB) error) {
	t.Helper()
	if err := lab.Await(t.Context(), what, time.Minute, func(context.Context) error { return l.try(statement) }); err != nil {
		t.Fatal(err)
	}
}

func insertEntry(id int64) func(context.Context, *sql.DB) error {
	return func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, "INSERT INTO entries VALUES ($1) ON CONFLICT DO NOTHING", id)
		return err
	}
}

func (l *ledger) insert() {
	id := time.Now().UnixNano()
	err := l.try(insertEntry(id))
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.span.failed++
		return
	}
	l.acknowledged = append(l.acknowledged, id)
	l.span.rows++
	l.span.longestGap, l.span.lastRow = max(l.span.longestGap, time.Since(l.span.lastRow)), time.Now()
}

func (l *ledger) count() {
	l.mu.Lock()
	api := l.api
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	pods, err := api.CoreV1().Pods(ledgerNamespace).List(ctx, metav1.ListOptions{LabelSelector: ledgerInstances})
	if err != nil {
		return // a restore stops the API; the inserts go on
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.span.counts++
	if !slices.ContainsFunc(pods.Items, podReady) {
		l.span.noneReady = append(l.span.noneReady, time.Now().UTC().Format("15:04:05.0"))
	}
}

// check wants every row that was ever acknowledged, and an instance ready at each count since the
// last check. Inserts may fail while the database changes its primary.
func (l *ledger) check(t *testing.T, what string) {
	t.Helper()
	l.await(t, "the database to take a row", insertEntry(time.Now().UnixNano()))
	l.mu.Lock()
	acknowledged, span := slices.Clone(l.acknowledged), l.span
	span.longestGap = max(span.longestGap, time.Since(span.lastRow))
	l.span = ledgerSpan{lastRow: time.Now()}
	l.mu.Unlock()

	var stored sync.Map // a statement that timed out may still be reading
	l.await(t, "the rows", func(ctx context.Context, db *sql.DB) error {
		rows, err := db.QueryContext(ctx, "SELECT id FROM entries")
		if err != nil {
			return err
		}
		defer func() { _ = rows.Close() }()
		for rows.Next() {
			var id int64
			if err := rows.Scan(&id); err != nil {
				return err
			}
			stored.Store(id, true)
		}
		return rows.Err()
	})
	lost := slices.DeleteFunc(slices.Clone(acknowledged), func(id int64) bool { _, ok := stored.Load(id); return ok })
	t.Logf("%s: %d rows acknowledged, %d inserts failed, longest gap %s; %d of all %d rows lost; no instance ready in %d of %d counts",
		what, span.rows, span.failed, span.longestGap.Round(100*time.Millisecond), len(lost), len(acknowledged), len(span.noneReady), span.counts)
	if len(lost) > 0 {
		t.Errorf("%s: %d acknowledged rows are lost, the first of %s", what, len(lost), time.Unix(0, lost[0]).UTC().Format(time.TimeOnly))
	}
	if span.longestGap > databaseGapLimit && !span.stopped {
		t.Errorf("%s: no row was acknowledged for %s, want %s at most", what, span.longestGap, databaseGapLimit)
	}
	if len(span.noneReady) > 0 && !span.stopped {
		t.Errorf("%s: no instance was ready at %s", what, span.noneReady)
	}
	if span.rows == 0 || span.counts == 0 {
		t.Errorf("%s: only %d rows and %d counts: nothing was watched", what, span.rows, span.counts)
	}
}
