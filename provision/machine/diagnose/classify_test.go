package diagnose

import (
	"strings"
	"testing"
)

func linesOf(text string) []line {
	var all []line
	for l := range strings.Lines(text) {
		all = append(all, line{text: strings.TrimSuffix(l, "\n")})
	}
	return all
}

func TestLastWords(t *testing.T) {
	const (
		failed   = `E1226 18:00:00.000000       1 run.go:72] "command failed" err=`
		noEtcd   = `F1226 18:00:20.000000       1 instance.go:233] Error creating leases: error creating storage factory: context deadline exceeded`
		dialling = `W1226 18:00:00.000000       1 logging.go:55] [core] grpc: addrConn.createTransport failed to connect to {Addr: "127.0.0.1:2379"}. Err: connection error: desc = `
		client   = `E1226 18:00:00.000000       1 authentication.go:75] "Unable to authenticate the request" err="x509: certificate has expired or is not yet valid: current time A is after B"`
	)
	for _, test := range []struct {
		says  string
		of    Component
		log   string
		want  Kind
		words string
	}{
		{"etcd went back in time", Etcd, `{"level":"panic","logger":"raft","msg":"tocommit(2412) is out of range [lastIndex(1999)]. Was the raft log corrupted, truncated, or lost?"}` + "\npanic: tocommit(2412) is out of range", LogOutOfRange, "tocommit(2412) is out of range [lastIndex(1999)]. Was"},
		{"its database is noise", Etcd, `{"level":"panic","msg":"failed to open database","path":"/var/lib/etcd/member/snap/db","error":"invalid database"}`, DamagedData, "failed to open database: invalid database"},
		{"its database was cut short", Etcd, "unexpected fault address 0x7f3a\nfatal error: fault\n[signal SIGBUS: bus error code=0x2]", DamagedData, "unexpected fault address"},
		{"its log is torn", Etcd, `{"level":"fatal","msg":"failed to read WAL, cannot be repaired","error":"walpb: crc mismatch"}`, DamagedData, "crc mismatch"},
		{"a disk that refuses is no damage", Etcd, `{"level":"fatal","msg":"failed to read WAL","error":"open 0.wal: permission denied"}`, Unknown, "permission denied"},
		{"nor is a full one", Etcd, `{"level":"fatal","msg":"failed to repair WAL","error":"write 0.wal: no space left on device"}`, DiskFull, "no space left"},
		{"it was removed", Etcd, `{"level":"warn","msg":"server error","error":"the member has been permanently removed from the cluster"}` + "\n" + `{"level":"info","msg":"stopped"}`, Removed, "permanently removed"},
		{"it has a bad flag", Etcd, "flag provided but not defined: -nope\nUsage:\n  etcd [flags]", BadConfig, "-nope"},
		{"its port is taken", Etcd, `{"level":"fatal","msg":"discovery failed","error":"listen tcp 127.0.0.1:2379: bind: address already in use"}`, PortInUse, "127.0.0.1:2379"},
		{"its key is another's", Etcd, `{"level":"fatal","msg":"discovery failed","error":"tls: private key does not match public key"}`, BadCertificateFile, "does not match"},
		{"an API server has a bad flag", APIServer, "Error: unknown flag: --nope", BadConfig, "Error: unknown flag: --nope"},
		{"or a bad value", APIServer, `Error: invalid argument "x" for "--audit-log-maxage" flag: strconv.ParseInt: parsing "x": invalid syntax`, BadConfig, "--audit-log-maxage"},
		{"or a bad policy", APIServer, failed + `"loading audit policy file: failed decoding: yaml: line 2"`, BadConfig, "loading audit policy file"},
		{"or an empty certificate", APIServer, failed + `"missing content for serving cert \"serving-cert::/etc/kubernetes/pki/apiserver.crt\""`, BadCertificateFile, "apiserver.crt"},
		{"it only lacks etcd", APIServer, dialling + "connection refused\n" + noEtcd, Dependency, "Error creating leases"},
		{"etcd refuses its certificate", APIServer, dialling + "remote error: tls: unknown certificate authority\n" + noEtcd, CertificateForeign, "unknown certificate authority"},
		{"etcd's certificate is from the future", APIServer, dialling + "x509: certificate has expired or is not yet valid: current time 2020-01-01T00:00:00Z is before 2026-01-01T00:00:00Z\n" + noEtcd, Clock, "is before"},
		{"a client's certificate is not its own", APIServer, client + "\n" + noEtcd, Dependency, "Error creating leases"},
		{"also where it was killed", APIServer, client, Unknown, "Unable to authenticate"},
		{"a scheduler lost its lease", Scheduler, `E1226 18:00:00.000000       1 server.go:310] "Leaderelection lost"`, Dependency, "Leaderelection lost"},
		{"a kubelet has a bad file", Kubelet, failed + `"failed to load kubelet config file, path: /var/lib/kubelet/config.yaml, error: yaml: line 3"`, BadConfig, "failed to load kubelet config file"},
		{"or no runtime", Kubelet, failed + `"failed to run Kubelet: validate service connection: validate CRI v1 runtime API for endpoint"`, Dependency, "validate CRI v1"},
		{"or swap", Kubelet, failed + `"failed to run Kubelet: running with swap on is not supported, please disable swap"`, Swap, "swap"},
		{"or an old certificate", Kubelet, `E1226 18:00:00.000000 1 bootstrap.go:266] part of the existing bootstrap client certificate in /etc/kubernetes/kubelet.conf is expired: 2020` + "\n" +
			failed + `"failed to run Kubelet: unable to load bootstrap kubeconfig: stat /etc/kubernetes/bootstrap-kubelet.conf: no such file or directory"`, BadCertificateFile, "bootstrap-kubelet.conf"},
		{"containerd has a bad file", Containerd, "containerd: failed to unmarshal TOML at row 9 column 2: toml: expected character =", BadConfig, "row 9"},
		{"or a torn database", Containerd, "panic: freepages: failed to get all reachable pages", DamagedRuntime, "freepages"},
		{"HAProxy has a bad file", HAProxy, "[ALERT]    (9) : config : parsing [/etc/haproxy/haproxy.cfg:9] : unknown keyword 'x'\n[ALERT]    (9) : config : Fatal errors found in configuration.", BadConfig, "haproxy.cfg:9"},
		{"HAProxy's port is taken", HAProxy, "[ALERT]    (9) : Binding [/etc/haproxy/haproxy.cfg:20] for frontend api: cannot bind socket (Address already in use) for [0.0.0.0:6443]", PortInUse, "6443"},
		{"keepalived has a bad file", Keepalived, "(Line 3) Unknown keyword 'x'\nStopped Keepalived v2.2.7", BadConfig, "Unknown keyword"},
		{"or a wrong interface", Keepalived, "pid 6508 exited with permanent error CONFIG. Terminating\nStopped Keepalived v2.2.7", BadConfig, "permanent error"},
		{"a kubelet's port is taken", Kubelet, `E1226 18:00:00.000000 1 server.go:1] "Failed to listen and serve" err="listen tcp 0.0.0.0:10250: bind: address already in use"`, PortInUse, "10250"},
		{"unknown words are quoted", APIServer, "I1226 starting\npanic: the moon is full\nexit", Unknown, "panic: the moon is full"},
		{"without secrets or escapes", APIServer, "Error: \x1b[31mno\x07 token=hunter22 secret: c2VjcmV0IGlzIHNlY3VyZSwgb3IgaXMgaXQ/Cg==", Unknown, "Error: no token=[removed] [removed]"},
		{"and not at any length", APIServer, "Error: " + strings.Repeat("ä ", 900) + "the reason", Unknown, "the reason"},
	} {
		kind, text := classifyEnd(test.of, linesOf(test.log))
		if words := quotation(text); kind != test.want || !strings.Contains(words, test.words) || len([]rune(words)) > maxWords+3 {
			t.Errorf("%s: %s, %q; want %s, %q", test.says, kind, words, test.want, test.words)
		}
	}
}

func TestContainerdRunsWithoutItsDatabase(t *testing.T) {
	const journal = `component=containerd
LoadState=loaded
ActiveState=active
| 1000.0 w-1 systemd[1]: Starting containerd.service - containerd container runtime...
| 1000.1 w-1 containerd[9]: level=warning msg="failed to load plugin" error="failed to get \"io.containerd.lease.v1\" plugin: invalid database"
| 1000.2 w-1 containerd[9]: level=info msg="containerd successfully booted in 0.006849s"
now=9000.0
`
	r := parse(journal)
	if f := r.judge(r.logs[0]); f.Kind != DamagedRuntime || !f.Running {
		t.Errorf("got %+v", f)
	}
}
