package diagnose

import (
	"regexp"
	"slices"
)

// A sign is a text by which a kind is known.
type sign struct {
	kind    Kind
	only    Component // or any, if empty
	pattern *regexp.Regexp
}

func signOf(kind Kind, only Component, pattern string) sign {
	return sign{kind, only, regexp.MustCompile(pattern)}
}

// crypto/x509 has one error for both ends of a certificate's life.
const (
	notYetValid = `not yet valid: current time \S+ is before`
	expired     = `certificate has expired|tls: expired certificate|client certificate .* is expired`
	foreign     = `signed by unknown authority|tls: (bad certificate|unknown certificate authority)|x509: certificate is valid for`
	noSpace     = `(?i)no space left on device|disk quota exceeded`
)

// damagedBolt is what package bbolt says of containerd's database. Some of it is a panic, and some only fails plugins.
const damagedBolt = `invalid database|checksum error|file size too small|invalid freelist page|freepages: failed|` +
	`assertion failed: (Page|page|can't get freelist)|page \d+ already freed|invalid page type|unexpected fault address|SIGBUS`

// endings explain the line with which a process ends. The first match holds, so a reason that
// other messages wrap stands before them.
var endings = []sign{
	signOf(DiskFull, "", noSpace),
	signOf(PortInUse, "", `(?i)address already in use`),
	signOf(AddressGone, "", `bind: cannot assign requested address`),
	signOf(Clock, "", notYetValid),
	signOf(CertificateExpired, "", expired),
	signOf(CertificateForeign, "", foreign),
	signOf(BadCertificateFile, "", `tls: (failed to (find|parse)|private key does not match)|x509: malformed|valid RSA or ECDSA|`+
		`(?i:unable to load|couldn't open the) (the )?(client CA|ca-file|CA file)|open \S+\.(crt|key|pem|pub): no such file|missing content for (serving cert|CA bundle)|could not convert data from|unable to load bootstrap kubeconfig`),

	// Package raft, when the leader knows of entries that the member has lost.
	signOf(LogOutOfRange, Etcd, `tocommit\(\d+\) is out of range|state\.commit \d+ is out of range|applied\(\d+\) is out of range|Was the raft log corrupted`),
	// Another process holds the lock, or the disk refuses: the data itself may be whole.
	signOf(Unknown, Etcd, `permission denied|read-only file system|input/output error|cannot allocate memory|too many open files|file already locked|"error":"timeout"`),
	// Packages bbolt, wal and snap. A database that was cut short faults in its memory map.
	signOf(DamagedData, Etcd, `invalid database|checksum error|file size too small|invalid freelist page|freepages: failed|`+
		`assertion failed: (Page|page|can't get freelist)|page \d+ already freed|unexpected fault address|SIGBUS|`+
		`(wal|walpb|snap): (crc mismatch|file not found|snapshot (not found|mismatch)|slice bounds|max entry size|conflicting metadata)|`+
		`failed to recover v3 backend|failed to find database snapshot|failed to (read|repair) WAL|database file \(.*\) of the backend is missing|`+
		`does not match with snapshot|failed to unmarshal mvccpb|range failed to find revision pair|data inconsistency`),
	signOf(Removed, Etcd, `permanently removed from the cluster|has already been bootstrapped|member count is unequal`),

	signOf(DamagedRuntime, Containerd, damagedBolt),

	signOf(Swap, Kubelet, `running with swap on is not supported`),
	signOf(MissingProgram, "", `status=203/EXEC|Failed (to locate executable|at step EXEC)|exec format error`),
	signOf(Dependency, Kubelet, `validate (service connection|CRI v1)|containerd\.sock`),
	signOf(Dependency, APIServer, `(?i)error creating (leases|storage factory)|context deadline exceeded|PostStartHook \S+ failed`),
	signOf(Dependency, "", `(?i)leader ?election lost|failed to wait for apiserver|connection refused`),

	signOf(BadConfig, "", `unknown (shorthand )?flag|flag provided but not defined|flag needs an argument|invalid (argument|value|boolean value) \\?".*" for |`+
		`failed to verify flags|unrecognized feature gate|unknown admission plugin|enable-admission-plugins plugin|`+
		`failed to (load|validate|parse) [kK]ubelet (config|flag)|invalid configuration|failed to load TOML|failed to unmarshal TOML|toml: |`+
		`(error (while )?(parsing|loading|reading|opening)|failed to (load|read|decode)|loading) .*(config|policy)|--[a-z-]+ (is|must|should|can ?not|can't) |`+
		`parsing \[|Fatal errors found in configuration|Cannot open configuration file|Unknown keyword|CONFIG|(?i:configuration file .* (not|unable))`),
}

// complaints explain a line of a process that runs on. They are narrower than endings, because
// a server also logs what is wrong with its clients.
var complaints = []sign{
	signOf(DiskFull, "", noSpace),
	signOf(DamagedRuntime, Containerd, `failed to load plugin.*(`+damagedBolt+`)`),
	signOf(Removed, Etcd, `cluster ID mismatch`),
	signOf(Clock, Etcd, `prober detected unhealthy.*`+notYetValid),
	signOf(CertificateExpired, Etcd, `prober detected unhealthy.*(`+expired+`)`),
	signOf(CertificateForeign, Etcd, `prober detected unhealthy.*(`+foreign+`)`),
	signOf(Clock, APIServer, `createTransport failed.*`+notYetValid),
	signOf(CertificateExpired, APIServer, `createTransport failed.*(`+expired+`)`),
	signOf(CertificateForeign, APIServer, `createTransport failed.*(`+foreign+`)`),
	signOf(Clock, Kubelet, `(node|lease|watch).*`+notYetValid),
	signOf(CertificateExpired, Kubelet, `(node|lease|watch).*(`+expired+`)`),
	signOf(CertificateForeign, Kubelet, `(node|lease|watch).*(`+foreign+`|\bUnauthorized\b)`),
	signOf(CertificateForeign, Scheduler, `(lease|watch).*(`+foreign+`|\bUnauthorized\b)`),
	signOf(CertificateForeign, ControllerManager, `(lease|watch).*(`+foreign+`|\bUnauthorized\b)`),
}

// fatal matches how zap, klog, cobra, package flag, Go's runtime, containerd and HAProxy announce
// their end.
var fatal = regexp.MustCompile(`"level":"(fatal|panic)"|level=fatal|^F\d{4} |"command failed"|^Error: |^flag provided but not defined|^invalid (boolean )?value |` +
	`failed to verify flags|permanently removed from the cluster|^panic: |^fatal error: |^unexpected fault address|^\[signal SIG|^containerd: |^\[ALERT\]|(?i:leader ?election lost)`)

// fatalLines returns the lines that announce the end. Without such a line it returns the last
// one, and false.
func fatalLines(lines []line) ([]line, bool) {
	all := slices.DeleteFunc(slices.Clone(lines), func(l line) bool { return !fatal.MatchString(l.text) })
	if len(all) > 0 {
		return all, true
	}
	return lines[max(len(lines)-1, 0):], false
}

// classifyEnd explains why a process ended, and returns the line that says so.
func classifyEnd(c Component, lines []line) (Kind, string) {
	last, announced := fatalLines(lines)
	if len(last) == 0 {
		return Unknown, ""
	}
	if !announced && c == Keepalived { // it says goodbye after the reason
		last = lines
	} else if !announced && c.IsPod() { // it was killed, and its last line is about anything
		if kind, words := classifyComplaint(c, lines); kind != "" {
			return kind, words
		}
		return Unknown, last[0].text
	}
	kind, words := match(endings, c, last)
	if kind == Dependency { // it may have said earlier why it cannot connect
		if reason, said := classifyComplaint(c, lines); reason != "" {
			return reason, said
		}
	}
	if kind == "" {
		return Unknown, last[0].text
	}
	return kind, words
}

// classifyComplaint explains the trouble of a running process; the kind is empty if it has none.
func classifyComplaint(c Component, lines []line) (Kind, string) { return match(complaints, c, lines) }

// failedMount matches only static pods, whose UIDs have no dashes. A tenant's pod may be named etcd-0.
var failedMount = regexp.MustCompile(`(MountVolume\.SetUp failed for volume \S+) .*kubernetes\.io/host-path/[0-9a-f]{32}-.*?\) (: .*)`)

var missingImage = regexp.MustCompile(`ErrImage|ImagePull|InvalidImage`)

// classifyRefusal explains the kubelet's reason for not starting a static pod.
func classifyRefusal(text string) Kind {
	kind, _ := match(endings, "", []line{{text: text}})
	switch {
	case kind == DiskFull:
		return DiskFull
	case missingImage.MatchString(text):
		return MissingImage
	}
	return BadConfig
}

func match(signs []sign, c Component, lines []line) (Kind, string) {
	for _, s := range signs {
		if s.only != "" && s.only != c {
			continue
		}
		for _, l := range lines {
			if s.pattern.MatchString(l.text) {
				return s.kind, l.text
			}
		}
	}
	return "", ""
}
