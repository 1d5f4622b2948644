package diagnose

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// logHost answers the script with what its function returns, and the time.
type logHost struct {
	host.Reader
	output func() string
}

func (logHost) Name() string { return "cp-1" }

func (h logHost) Query(context.Context, ...string) ([]byte, error) {
	return fmt.Appendf(nil, "%snow=%d\n", h.output(), time.Now().Unix()), nil
}

// podRun is the script's output for a run that began at a time, and wrote one line.
func podRun(began time.Time, flags, words string) string {
	at := began.Format(time.RFC3339Nano)
	return fmt.Sprintf("run=0.log\n%sbegan=%s\nended=%d\n| %[2]s stderr F %[4]s\n", flags, at, began.Unix(), words)
}

const (
	apiServerLog = "component=kube-apiserver\ninstalled=yes\n"
	badFlag      = "Error: unknown flag: --x"
)

func TestAWaitEndsOnlyWhenItIsHopeless(t *testing.T) {
	backOff := []int{1, 2, 13, 34, 75} // when the kubelet starts each run, in seconds
	for _, test := range []struct {
		says   string
		starts []int
		words  string
		ends   time.Duration // 0: never
	}{
		{"a bad flag ends it at once", backOff, badFlag, 3 * time.Second},
		{"an unknown crash ends it at the third run", backOff, "panic: oh", 15 * time.Second},
		{"a port that was still in use twice does not", backOff[:2], "Error: listen tcp :6443: bind: address already in use", 0},
		{"nor does a wait for etcd", backOff, "F1226 00:00:00.0 1 a.go:1] Error creating leases: context deadline exceeded", 0},
		{"nor a crash from before the restart", []int{-5}, badFlag, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			since, reads := time.Now(), 0
			h := logHost{output: func() (out string) {
				reads++
				for _, s := range test.starts {
					if at := since.Add(time.Duration(s) * time.Second); at.Before(time.Now()) {
						out = podRun(at, "", test.words) // only the newest log is kept
					}
				}
				return apiServerLog + out
			}}
			w := NewWatch(since, APIServer)
			var ended time.Duration
			for ended == 0 && time.Since(since) < 2*time.Minute {
				time.Sleep(time.Second)
				if crash := (*CrashError)(nil); errors.As(w.Check(t.Context(), h), &crash) {
					ended = time.Since(since)
				}
			}
			if ended != test.ends || reads > 40 {
				t.Errorf("%s: it ended after %s and %d reads, want %s", test.says, ended, reads, test.ends)
			}
		})
	}
}

func TestAWaitLeavesASlowHostMostOfItsTime(t *testing.T) {
	for _, takes := range []time.Duration{time.Second, 5 * time.Second, 20 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			since, busy := time.Now(), time.Duration(0)
			h := logHost{output: func() string {
				time.Sleep(takes)
				busy += takes
				if time.Since(since) < 20*time.Minute {
					return apiServerLog
				}
				return apiServerLog + podRun(time.Now(), "", badFlag)
			}}
			for w := NewWatch(since, APIServer); w.Check(t.Context(), h) == nil; time.Sleep(time.Second) {
				if time.Since(since) > 23*time.Minute {
					t.Fatalf("reads of %s missed the crash", takes)
				}
			}
			if waited := time.Since(since); busy > waited/5 {
				t.Errorf("reads of %s took %s of %s", takes, busy, waited)
			}
		})
	}
}

func TestAWaitEndsWhenAHostPathStaysMissing(t *testing.T) {
	const (
		static, tenant = "0123456789abcdef0123456789abcdef", "01234567-89ab-cdef-0123-456789abcdef"
		reason         = "hostPath type check failed, /etc/kube-audit is not a directory"
	)
	mount := func(uid string) string {
		return fmt.Sprintf(`Error: MountVolume.SetUp failed for volume "own" (UniqueName: "kubernetes.io/host-path/%s-own") pod "kube-apiserver-cp-1" (UID: %[1]q) : %s`, uid, reason)
	}
	backOff := []int{1, 2, 4, 8, 16, 32, 64} // when the kubelet complains, in seconds
	for _, test := range []struct {
		says       string
		complaints []int
		words      string
		ends       time.Duration // 0: never
	}{
		{"a path that stays missing ends it", backOff, mount(static), 18 * time.Second},
		{"one that comes late does not", backOff[:4], mount(static), 0},
		{"nor one that was made before the wait", []int{-30, -5}, mount(static), 0},
		{"nor that of a tenant's pod", backOff, mount(tenant), 0},
		{"nor a registry that may come back", backOff, "ErrImagePull", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			since := time.Now()
			h := logHost{output: func() (out string) {
				for _, s := range test.complaints {
					if at := since.Add(time.Duration(s) * time.Second); at.Before(time.Now()) {
						out = fmt.Sprintf("kubelet=%d.0 cp-1 kubelet[1]: %s\n", at.Unix(), test.words)
					}
				}
				return apiServerLog + out
			}}
			w := NewWatch(since, APIServer)
			var ended time.Duration
			var err error
			for err == nil && time.Since(since) < 3*time.Minute {
				time.Sleep(time.Second)
				if err = w.Check(t.Context(), h); err != nil {
					ended = time.Since(since)
				}
			}
			if ended != test.ends || err != nil && !strings.Contains(err.Error(), "volume 'own': "+reason+"\"\n  see `"+Kubelet.Log()) {
				t.Errorf("%s: it ended after %s, want %s: %v", test.says, ended, test.ends, err)
			}
		})
	}
}

func TestFindings(t *testing.T) {
	ago := func(s int) time.Time { return time.Now().Add(-time.Duration(s) * time.Second) }
	journal := func(state string, lines ...string) string {
		out := "component=kubelet\nLoadState=loaded\n" + state
		for _, l := range lines {
			out += fmt.Sprintf("| %d.5 cp-1 %s\n", ago(5).Unix(), l)
		}
		return out
	}
	const (
		started, failed = "systemd[1]: Started kubelet.", "systemd[1]: kubelet.service: Failed with result 'exit-code'."
		active, looping = "ActiveState=active\n", "ActiveState=activating\nSubState=auto-restart\n"
		rejects         = `keeps crashing: it rejects a flag or its configuration: "Error: unknown flag: --x"`
	)
	for _, test := range []struct{ says, output, want string }{
		{"a pod in its back-off", apiServerLog + podRun(ago(200), "", badFlag), "kube-apiserver " + rejects},
		{"a pod between two crashes", apiServerLog + podRun(ago(1), "alive=yes\n", "hello") + podRun(ago(20), "", badFlag), "kube-apiserver " + rejects},
		{"a pod that got over it", apiServerLog + podRun(ago(40), "alive=yes\n", "hello") + podRun(ago(60), "", badFlag), "kube-apiserver runs"},
		{"a pod that was restarted", apiServerLog + podRun(ago(1), "alive=yes\n", "hello") + podRun(ago(20), "", "bye"), "kube-apiserver runs"},
		{"a pod without a manifest", "component=kube-apiserver\n" + podRun(ago(20), "", badFlag), "kube-apiserver does not run"},
		{"a crash with other data", "component=etcd\ninstalled=yes\n" + podRun(ago(20), "outdated=yes\n", "panic: invalid database"), "etcd does not run"},
		{"a pod without an image", apiServerLog + fmt.Sprintf("kubelet=%d.5 cp-1 kubelet[1]: ErrImagePull\n", ago(5).Unix()), `kube-apiserver does not start: its image is missing: "ErrImagePull"`},
		{"a port has a holder", apiServerLog + podRun(ago(5), "", "Error: listen tcp 0.0.0.0:6443: bind: address already in use") +
			"listens=LISTEN 0 128 0.0.0.0:22 0.0.0.0:* users:((\"sshd\",pid=3,fd=3))\nlistens=LISTEN 0 5 *:6443 *:* users:((\"nginx\",pid=7,fd=3))\n", "its port 6443 is in use by nginx (process 7)"},
		{"a unit in its loop", journal(looping, started, "kubelet[9]: "+badFlag, failed), "kubelet " + rejects},
		{"a unit between two crashes", journal(active, started, "kubelet[9]: "+badFlag, failed, started), "kubelet " + rejects},
		{"a unit that was stopped in its loop", journal("ActiveState=inactive\n", started, "kubelet[9]: "+badFlag, failed), "kubelet does not run"},
		{"a unit without its program", journal(looping, started, "systemd[1]: kubelet.service: Main process exited, code=exited, status=203/EXEC", failed), "its program is missing or cannot run"},
		{"a unit without a journal", journal(looping), "kubelet keeps crashing"},
		{"a unit that complains", journal(active, `kubelet[9]: "Unable to register node with API server" err="Unauthorized"`), "kubelet runs, but does not work: a certificate is not accepted"},
	} {
		found, err := Read(t.Context(), logHost{output: func() string { return test.output }}, APIServer)
		if err != nil {
			t.Fatal(err)
		}
		if got := found[0].String(); !strings.Contains(got, test.want) || !found[0].Crashing && found[0].Kind == "" && got != "cp-1: "+test.want {
			t.Errorf("%s: %s\nwant %s", test.says, got, test.want)
		}
	}
}
