//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

// rovingWriter is the write client of a walk. The probes keep one endpoint and one CA, and a walk changes
// both. So after a failure, this one takes the login and the address of the next master.
type rovingWriter struct {
	backup string // the path of the newest one
	stop   func()

	mu           sync.Mutex
	acknowledged []string
	inBackup     int // how many of them
	failed       int
}

func startRovingWriter(t *testing.T) *rovingWriter {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	w := &rovingWriter{stop: func() { cancel(); running.Wait() }}
	t.Cleanup(w.stop)
	running.Go(func() {
		var client kubernetes.Interface
		for n := 0; ctx.Err() == nil; n++ {
			if time.Sleep(500 * time.Millisecond); client == nil {
				client = clientOfMaster(ctx, 1+n%5)
			}
			if client != nil && !w.write(ctx, client, fmt.Sprint("walk-", n)) {
				client = nil
			}
		}
	})
	return w
}

// clientOfMaster returns nil if the host is no master now.
func clientOfMaster(ctx context.Context, n int) kubernetes.Interface {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	admin, err := theLab.Exec(ctx, fmt.Sprint("cp-", n), "cat", "/etc/kubernetes/admin.conf")
	if err != nil {
		return nil
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(admin)
	if err != nil {
		return nil
	}
	config.Host, config.Timeout = fmt.Sprintf("https://198.51.100.%d:6443", 20+n), 5*time.Second
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil
	}
	return client
}

func (w *rovingWriter) write(ctx context.Context, client kubernetes.Interface, name string) bool {
	_, err := client.CoreV1().ConfigMaps(metav1.NamespaceDefault).Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failed++
	} else {
		w.acknowledged = append(w.acknowledged, name)
	}
	return err == nil
}

// backUp notes which writes a restore must bring back.
func (w *rovingWriter) backUp(t *testing.T, store string, args []string) result {
	w.mu.Lock()
	before := len(w.acknowledged)
	w.mu.Unlock()
	got := ha(t, append(args, "--directory", store)...)
	if t.Logf("ha-install backup create  # exit %d", got.code); got.code == 0 {
		w.backup, w.inBackup = backedUp(t, got).Path, before
	}
	return got
}

// rewind forgets the writes that a restore or a reset has given up on purpose.
func (w *rovingWriter) rewind(all bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if all {
		w.inBackup = 0
	}
	w.acknowledged = w.acknowledged[:w.inBackup]
}

// verify reads every acknowledged write back, after a few more of them.
func (w *rovingWriter) verify(t *testing.T) {
	time.Sleep(5 * time.Second)
	w.stop()
	for n := 1; n <= 5; n++ {
		client := clientOfMaster(t.Context(), n)
		if client == nil {
			continue
		}
		list, err := client.CoreV1().ConfigMaps(metav1.NamespaceDefault).List(t.Context(), metav1.ListOptions{})
		if err != nil { // it has left the cluster
			continue
		}
		lost := slices.DeleteFunc(slices.Clone(w.acknowledged), func(name string) bool {
			return slices.ContainsFunc(list.Items, func(cm corev1.ConfigMap) bool { return cm.Name == name })
		})
		if t.Logf("%d writes acknowledged, %d failed", len(w.acknowledged), w.failed); len(lost) > 0 || len(w.acknowledged) == 0 {
			t.Errorf("cp-%d lacks %d of %d acknowledged writes: %q", n, len(lost), len(w.acknowledged), lost)
		}
		return
	}
	t.Error("no master lists the writes")
}
