//go:build e2e

package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"k8s.io/client-go/util/keyutil"
)

// keptDir holds on each host what a fault has replaced.
const keptDir = "/root/kept-by-fault"

const manifestsDir = "/etc/kubernetes/manifests/"

func causedFaults() []causedFault {
	return slices.Concat(unitFaults(), podFaults(), objectFaults(), resourceFaults(), certificateFaults(), etcdFaults(), pathFaults())
}

func runsOn(host, script string) func(*testing.T) {
	return func(t *testing.T) { shell(t, host, script) }
}

func runsKubectl(script string) func(*testing.T) {
	return func(t *testing.T) { kubectlShell(t, script) }
}

// withFile makes a fault that edits $f, and then restarts what reads it.
func (f causedFault) withFile(file, edit, restart string) causedFault {
	kept := keptDir + "/" + path.Base(file)
	f.make = runsOn(f.host, fmt.Sprintf("set -e; f=%s; mkdir -p %s; cp -p $f %s; %s; %s || true", file, keptDir, kept, edit, restart))
	f.undo = runsOn(f.host, fmt.Sprintf("cp -p %s %s; systemctl reset-failed; %s || true", kept, file, restart))
	return f
}

func stoppedUnit(unit, host string) causedFault {
	return causedFault{name: unit + " is stopped on " + host, kind: "stopped", host: host, says: unit + " is stopped",
		make: runsOn(host, "systemctl stop "+unit), undo: runsOn(host, "systemctl start "+unit)}
}

// takenPort has another program listen on a port, between stop and the next start of the unit.
func takenPort(name, host string, port int, stop, unit string) causedFault {
	listen := fmt.Sprintf(`systemd-run --quiet --collect --unit squatter perl -MIO::Socket::INET -e `+
		`'my $s; select(undef, undef, undef, 0.1) until $s = IO::Socket::INET->new(LocalPort => %d, Listen => 9, ReuseAddr => 1); close $s->accept while 1'`, port)
	return causedFault{name: name + "'s port is taken", kind: "port-in-use", host: host, says: "port " + strconv.Itoa(port) + " is in use by perl",
		make: runsOn(host, fmt.Sprintf("systemctl stop %s; %s; %s; sleep 2; systemctl start %[1]s || true", unit, stop, listen)),
		undo: runsOn(host, "systemctl stop squatter; systemctl reset-failed; systemctl restart "+unit)}
}

func unitFaults() []causedFault {
	badConfig := func(unit, host, file, edit string) causedFault {
		return causedFault{name: unit + " has a bad configuration", kind: "bad-configuration", host: host, says: unit + " keeps crashing"}.
			withFile(file, edit, "systemctl restart --no-block "+unit)
	}
	return []causedFault{
		stoppedUnit("kubelet", "w-1"),
		stoppedUnit("kubelet", "cp-2"),
		stoppedUnit("containerd", "w-1"),
		stoppedUnit("haproxy", "lb-2"),
		stoppedUnit("keepalived", "lb-2"),
		badConfig("kubelet", "w-1", "/var/lib/kubelet/config.yaml", `echo 'maxPods: many' >>$f`),
		badConfig("containerd", "w-1", "/etc/containerd/config.toml", `echo 'not toml' >>$f`),
		badConfig("haproxy", "lb-2", "/etc/haproxy/haproxy.cfg", `echo '    no-such-keyword' >>$f`),
		badConfig("keepalived", "lb-2", "/etc/keepalived/keepalived.conf", `sed -i 's/interface .*/interface gone0/' $f`),
		causedFault{name: "Docker's package turns the CRI off", kind: "file-changed", host: "w-1", says: "/etc/containerd/config.toml"}.
			withFile("/etc/containerd/config.toml", `echo 'disabled_plugins = ["io.containerd.grpc.v1.cri"]' >$f`, "systemctl restart containerd"),
		takenPort("the kubelet", "w-1", 10250, "true", "kubelet"),
		takenPort("HAProxy", "lb-2", 6443, "true", "haproxy"),
		causedFault{name: "the kubelet's program is gone", kind: "program-missing", host: "w-1", says: "kubelet keeps crashing"}.
			withFile("/usr/local/bin/kubelet", "rm $f", "systemctl restart --no-block kubelet"),
		{name: "a backend is left drained", kind: "backend", host: "lb-1", says: "no clients to cp-2",
			make: runsOn("lb-1", fmt.Sprintf(tellHAProxy, "drain")), undo: runsOn("lb-1", fmt.Sprintf(tellHAProxy, "ready"))},
	}
}

const tellHAProxy = `backend=$(sed -n 's/^ *default_backend //p' /etc/haproxy/haproxy.cfg)
socket=$(awk '$1 == "stats" && $2 == "socket" { print $3; exit }' /etc/haproxy/haproxy.cfg)
perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new(shift) or die $!; print $s "@ARGV\n"; print <$s>' "$socket" set server "$backend/cp-2" state %s`

func podFaults() []causedFault {
	const reread = "systemctl restart kubelet" // a running kubelet takes up to a minute
	return []causedFault{
		takenPort("the scheduler", "cp-2", 10259, "pkill -x kube-scheduler", "kubelet"),
		{name: "a manifest has a copy beside it", kind: "stray-manifest", host: "cp-2", says: "kube-scheduler.yaml.bak",
			make: runsOn("cp-2", "cd "+manifestsDir+"; cp kube-scheduler.yaml kube-scheduler.yaml.bak"),
			undo: runsOn("cp-2", "rm -f "+manifestsDir+"kube-scheduler.yaml.bak")},
		causedFault{name: "the API server has a bad flag", kind: "bad-configuration", host: "cp-2", says: "unknown flag: --no-such-flag"}.
			withFile(manifestsDir+"kube-apiserver.yaml", `sed -i 's/^\( *- \)kube-apiserver$/&\n\1--no-such-flag/' $f`, reread),
		causedFault{name: "the API server lacks memory", kind: "out-of-memory", host: "cp-2", says: "the kernel kills it for lack of memory; its limit is 84 MB"}.
			withFile(manifestsDir+"kube-apiserver.yaml", `sed -i -e 's/^    resources:$/&\n      limits: {memory: 80Mi}/' -e '/^        memory:/d' $f`, reread),
		causedFault{name: "a manifest is gone", kind: "manifest-missing", host: "cp-3", says: "kube-controller-manager"}.
			withFile(manifestsDir+"kube-controller-manager.yaml", "rm $f", "true"),
	}
}

func objectFaults() []causedFault {
	const role = "node-role.kubernetes.io/control-plane"
	apply := func(t *testing.T) { ha(t, "apply", writeInventory(t, nil, nil)).want(t, 0) }
	deleted := func(host string) causedFault {
		return causedFault{name: "the Node " + host + " is deleted", kind: "node-missing", host: host, make: runsKubectl("$k delete node " + host), undo: apply}
	}
	return []causedFault{
		deleted("w-1"),
		deleted("cp-2"),
		{name: "a Node lacks its role", kind: "node-unmarked", host: "cp-3", says: "the label",
			make: runsKubectl("$k label node cp-3 " + role + "-"), undo: runsKubectl("$k label --overwrite node cp-3 " + role + "=")},
		{name: "a Node lacks its taint", kind: "node-unmarked", host: "cp-3", says: "the taint",
			make: runsKubectl("$k taint node cp-3 " + role + "-"), undo: runsKubectl("$k taint --overwrite node cp-3 " + role + "=:NoSchedule")},
		{name: "a webhook has no Service", kind: "webhook-dead", says: "left.example.com",
			make: runsKubectl(`echo '{"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration", "metadata": {"name": "left"},
"webhooks": [{"name": "left.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
"rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}]}]}' | $k create -f -`),
			undo: runsKubectl("$k delete --ignore-not-found validatingwebhookconfiguration left")},
		{name: "an aggregated API has no Service", kind: "api-unavailable", says: "v1.left.example.com",
			make: runsKubectl(`echo '{"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "v1.left.example.com"},
"spec": {"group": "left.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1, "service": {"namespace": "default", "name": "gone"}}}' | $k create -f -`),
			undo: runsKubectl("$k delete --ignore-not-found apiservice v1.left.example.com")},
	}
}

// resourceFaults have no command that fixes them: only the operator knows what may be deleted.
func resourceFaults() []causedFault {
	const logs = "/var/log/pods"
	small := func(fill string) func(*testing.T) {
		return func(t *testing.T) {
			if _, err := inject.Shrink(t.Context(), "w-1", logs, 64<<20); err != nil {
				t.Fatal(err)
			}
			shell(t, "w-1", fill)
		}
	}
	pressure := causedFault{name: "a Node has disk pressure", kind: "node-pressure", host: "w-1", says: "DiskPressure", manual: true}.
		withFile("/var/lib/kubelet/config.yaml", `sed -i 's/nodefs.available: .*/nodefs.available: 99%/' $f`, "systemctl restart kubelet")
	relieve := pressure.undo
	pressure.undo = func(t *testing.T) {
		relieve(t)
		kubectl(t, "delete", "pods", "--all-namespaces", "--field-selector", "status.phase=Failed,spec.nodeName=w-1")
	}
	return []causedFault{
		{name: "the disk of the pods' logs is full", kind: "disk-full", host: "w-1", says: logs + " is 100 % full", manual: true,
			make: small("cat /dev/zero >" + logs + "/filler 2>/dev/null; true"), undo: heal},
		{name: "it has no inodes left", kind: "disk-full", host: "w-1", says: "of its inodes", manual: true,
			make: small("mount -o remount,nr_inodes=2000 " + logs + "; cd " + logs + "; seq 2000 | xargs touch 2>/dev/null; true"), undo: heal},
		pressure,
	}
}

func certificateFaults() []causedFault {
	const pki = "/etc/kubernetes/pki/"
	const restart = "pkill -KILL -x kube-apiserver; systemctl restart kubelet"
	changed := func(f causedFault, file string, change func(*testing.T)) causedFault {
		f.make = func(t *testing.T) {
			shell(t, f.host, fmt.Sprintf("mkdir -p %s; cp -p %s.crt %[2]s.key %[1]s", keptDir, pki+file))
			change(t)
			shell(t, f.host, restart)
		}
		f.undo = runsOn(f.host, "cp -p "+keptDir+"/* "+pki+"; "+restart)
		return f
	}
	// The component runs on with what it has loaded.
	unnoticed := func(name, host, file, size string) causedFault {
		return causedFault{name: name, kind: "certificate-unreadable", host: host, says: strings.Replace(file, ".key", ".crt or its key", 1),
			make: runsOn(host, "mkdir -p "+keptDir+"; cp "+file+" "+keptDir+"; truncate -s "+size+" "+file),
			undo: runsOn(host, "cat "+keptDir+"/* >"+file)}
	}
	return []causedFault{
		unnoticed("a running scheduler's kubeconfig is cut short", "cp-3", "/etc/kubernetes/scheduler.conf", "2501"),
		unnoticed("the administrator's kubeconfig is empty", "cp-2", "/etc/kubernetes/admin.conf", "0"),
		unnoticed("a running API server's key is cut short", "cp-2", "/etc/kubernetes/pki/front-proxy-client.key", "100"),
		unnoticed("a running kubelet's serving certificate is cut short", "w-1", "/var/lib/kubelet/pki/kubelet.crt", "100"),
		unnoticed("a running kubelet's certificate is empty", "w-1", "/var/lib/kubelet/pki/kubelet-client-current.pem", "0"),
		changed(causedFault{name: "a certificate has expired", kind: "certificate-expired", host: "cp-2", says: "apiserver-etcd-client.crt expired"},
			"apiserver-etcd-client", func(t *testing.T) { expire(t, "cp-2", "apiserver-etcd-client", time.Now().Add(-time.Minute)) }),
		changed(causedFault{name: "a certificate is empty", kind: "certificate-unreadable", host: "cp-2", says: "apiserver.crt"},
			"apiserver", runsOn("cp-2", ": >"+pki+"apiserver.crt")),
		changed(causedFault{name: "a certificate is from another CA", kind: "certificate-foreign", host: "cp-2", says: "apiserver.crt was not issued by"},
			"apiserver", func(t *testing.T) { selfSign(t, "cp-2", pki+"apiserver") }),
	}
}

// selfSign replaces a pair of files by a certificate for the same names that no CA has issued.
func selfSign(t *testing.T, host, pair string) {
	block, _ := pem.Decode([]byte(shell(t, host, "cat "+pair+".crt")))
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c.PublicKey, c.SignatureAlgorithm = nil, x509.ECDSAWithSHA256
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	keyPEM, err := keyutil.MarshalPrivateKeyToPEM(key)
	if err != nil {
		t.Fatal(err)
	}
	put(t, host, pair+".crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	put(t, host, pair+".key", keyPEM)
}

func etcdFaults() []causedFault {
	const (
		member  = "/var/lib/etcd/member"
		keep    = "mkdir -p " + keptDir + "; cp -a " + member + " " + keptDir + "/now; "
		putBack = "rm -rf " + member + "; mv " + keptDir + "/now " + member
		cut     = "truncate -s 8192 " + member + "/snap/db"
	)
	damaged := func(f causedFault, damage string, hosts ...string) causedFault {
		f.host, f.answer = hosts[0], hosts[0]
		f.make = func(t *testing.T) { onEach(t, hosts, fmt.Sprintf(swapData, keep+damage)) }
		f.undo = func(t *testing.T) {
			// A member that a failed command has already replaced must not get its former data.
			if s, _ := statusOf(t, writeInventory(t, nil, nil)); s.Quorum.Numbers.Voters == len(masters) && s.Quorum.State != "PASS" {
				onEach(t, hosts, fmt.Sprintf(swapData, putBack))
			} else {
				ha(t, "apply", writeInventory(t, nil, nil)).want(t, 0)
			}
		}
		return f
	}
	earlier := damaged(causedFault{name: "etcd's disk returns to a snapshot", kind: "log-out-of-range", says: "out of range"},
		"rm -r "+member+"; mv "+keptDir+"/earlier "+member, "cp-3")
	goBack := earlier.make
	earlier.make = func(t *testing.T) {
		leadAt(t, "cp-1") // only a leader that stays knows what the member had acknowledged
		shell(t, "cp-3", "mkdir -p "+keptDir+"; pkill -STOP -x etcd; cp -a "+member+" "+keptDir+"/earlier; pkill -CONT -x etcd; sleep 5")
		goBack(t)
	}
	two := damaged(causedFault{name: "two databases are cut short", kind: "damaged-database", says: "ha-install recover"}, cut, "cp-2", "cp-3")
	two.answer = clusterName
	return []causedFault{
		{name: "etcd is at its quota", kind: "etcd-quota", make: setNoSpace(pb.AlarmRequest_ACTIVATE), undo: setNoSpace(pb.AlarmRequest_DEACTIVATE)},
		earlier,
		damaged(causedFault{name: "a database is cut short", kind: "damaged-database", says: "ha-install replace"}, cut, "cp-2"),
		damaged(causedFault{name: "etcd's data is gone", kind: "data-missing"}, "rm -r "+member, "cp-3"),
		two,
	}
}

func setNoSpace(action pb.AlarmRequest_AlarmAction) func(*testing.T) {
	return func(t *testing.T) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		client := etcdClient(t, "cp-2")
		s, err := client.Status(ctx, client.Endpoints()[0])
		if err == nil {
			_, err = pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{Action: action, MemberID: s.Header.MemberId, Alarm: pb.AlarmType_NOSPACE})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
