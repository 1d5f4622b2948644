package read

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

var hostProbeScript = shell.Script(scripts, "read/host_probe.sh", nil)

// lastStamp ends the time that a host has spent on a look, which hostProbeScript begins. Only the rest is uncertain.
var lastStamp = []string{"date", "+clock_end=%s.%N"}

// HostProbe is the result of probing a host's clock, disks and certificates.
type HostProbe struct {
	DamagedForKubelet []string
	bootID            string
	uptime            time.Duration
	kernelBooted      time.Time // by the host's clock; in a container, long before its init
	memory            facts.Memory
	operations        []facts.Span  // To is by the host's clock
	offset            time.Duration // host clock minus local clock
	offsetUncertainty time.Duration // uncertainty of offset, from the round trip
	etcdEmpty         bool          // the host has an etcd manifest but no data
	disks             []facts.Disk
	Certificates      []facts.Expiry    // soonest first
	PEM               map[string][]byte // by file
}

// ExpiryFiles lists the certificates whose expiry breaks the cluster.
var ExpiryFiles = []string{
	"/etc/kubernetes/pki/ca.crt", "/etc/kubernetes/pki/apiserver.crt", "/etc/kubernetes/pki/apiserver-kubelet-client.crt",
	"/etc/kubernetes/pki/apiserver-etcd-client.crt", "/etc/kubernetes/pki/front-proxy-ca.crt", "/etc/kubernetes/pki/front-proxy-client.crt",
	"/etc/kubernetes/pki/etcd/ca.crt", "/etc/kubernetes/pki/etcd/server.crt", "/etc/kubernetes/pki/etcd/peer.crt",
	"/etc/kubernetes/pki/etcd/healthcheck-client.crt",
	"/etc/kubernetes/admin.conf", "/etc/kubernetes/super-admin.conf", "/etc/kubernetes/controller-manager.conf", "/etc/kubernetes/scheduler.conf",
	"/var/lib/kubelet/pki/kubelet-client-current.pem",
}

// ProbeHost runs hostProbeScript with the certificates of the host's role. probeNode knows more disks.
func ProbeHost(ctx context.Context, h host.Reader, role inventory.Role) (HostProbe, error) {
	return probeHostSince(ctx, h, role, time.Now())
}

// probeHostSince takes answers that were asked for at the time sent, or later.
func probeHostSince(ctx context.Context, h host.Reader, role inventory.Role, sent time.Time) (HostProbe, error) {
	out, err := h.Query(ctx, hostProbeQuery(role)...)
	if err != nil {
		return HostProbe{}, err
	}
	end, err := h.Query(ctx, lastStamp...)
	if err != nil {
		return HostProbe{}, err
	}
	p, err := parseHostProbe(slices.Concat(out, end), sent, time.Now())
	p.takeKubeletFiles(role)
	return p, err
}

func hostProbeQuery(role inventory.Role) []string {
	argv := []string{"sh", "-c", hostProbeScript, "ha-install-glance"}
	switch role {
	case inventory.RoleLoadBalancer:
		argv = append(argv, "disk=/")
	case inventory.RoleControlPlane:
		argv = append(argv, "etcd="+layout.EtcdManifest, "journals="+host.JournalDir)
		for _, file := range ExpiryFiles {
			argv = append(argv, "cert="+file)
		}
	case inventory.RoleWorker:
		argv = append(argv, "cert="+ExpiryFiles[len(ExpiryFiles)-1])
	}
	for _, file := range kubeletFiles[role] {
		argv = append(argv, "cert="+file)
	}
	return argv
}

// kubeletFiles must parse for a kubelet to start. Their expiry and their issuer do not matter to it.
var kubeletFiles = map[inventory.Role][]string{
	inventory.RoleControlPlane: {certs.KubeletServer},
	inventory.RoleWorker:       {certs.KubeletServer, certs.CAs[0].Path},
}

// takeKubeletFiles keeps of kubeletFiles only the names of the damaged ones.
func (p *HostProbe) takeKubeletFiles(role inventory.Role) {
	for _, file := range kubeletFiles[role] {
		if content, there := p.PEM[file]; there && !certs.HasCertificate(content) {
			p.DamagedForKubelet = append(p.DamagedForKubelet, file)
		}
		delete(p.PEM, file)
		p.Certificates = slices.DeleteFunc(p.Certificates, func(e facts.Expiry) bool { return e.File == file })
	}
}

// parseHostProbe parses the script's output. sent and received are local times.
func parseHostProbe(out []byte, sent, received time.Time) (HostProbe, error) {
	p := HostProbe{PEM: map[string][]byte{}}
	var begin, end time.Time
	var began time.Duration
	var file string
	for line := range bytes.Lines(out) {
		text := strings.TrimSpace(string(line))
		key, value, found := strings.Cut(text, "=")
		var err error
		switch {
		case !found || !hostProbeKeys[key]: // a PEM line, which may end in "="
			p.PEM[file] = append(p.PEM[file], line...)
		case key == "clock_begin":
			begin, err = parseStamp(value)
		case key == "clock_end":
			end, err = parseStamp(value)
		case key == "boot":
			p.bootID = value
		case key == "init":
			began, err = initStartTime(value)
		case key == "uptime":
			p.uptime, err = time.ParseDuration(value + "s")
		case key == "cert":
			file, p.PEM[value] = value, nil
		case key == "data":
			certificate, _ := base64.StdEncoding.DecodeString(value) // DamagedCertificates finds a kubeconfig that was cut short
			p.PEM[file] = append(p.PEM[file], certificate...)
		case key == "etcd":
			p.etcdEmpty = true
		case key == "disk":
			err = p.parseDisk(value)
		case key == "memory":
			_, err = fmt.Sscan(value, &p.memory.Total, &p.memory.Available)
			p.memory = facts.Memory{Total: p.memory.Total << 10, Available: p.memory.Available << 10}
		case key == "journal":
			p.parseJournal(value)
		}
		if err != nil {
			return p, fmt.Errorf("unexpected host output %.80q: %w", text, err)
		}
	}
	if begin.IsZero() || end.IsZero() {
		return p, fmt.Errorf("the host's output has no timestamps")
	}
	p.finish(sent, begin, end, received, began)
	return p, nil
}

// finish derives what takes several lines. began is the start of init, after the kernel's boot.
func (p *HostProbe) finish(sent, begin, end, received time.Time, began time.Duration) {
	// NTP's offset calculation from four timestamps.
	p.offset = (begin.Sub(sent) + end.Sub(received)) / 2
	p.offsetUncertainty = max((received.Sub(sent)-end.Sub(begin))/2, 0)
	// Container hosts share the kernel's boot ID and uptime, so the start time of init
	// distinguishes their boots.
	p.bootID += "." + strconv.FormatInt(int64(began/procTick), 10)
	p.kernelBooted = begin.Add(-p.uptime)
	p.uptime -= began
	delete(p.PEM, "")
	rows, _ := pki.Expiry(p.PEM) // damageOn reports a file without a certificate
	for _, c := range rows {
		p.Certificates = append(p.Certificates, facts.Expiry{File: c.File, Subject: c.Subject, NotAfter: c.NotAfter, NotBefore: c.NotBefore})
	}
}

var hostProbeKeys = map[string]bool{
	"init": true, "clock_begin": true, "clock_end": true, "boot": true, "uptime": true,
	"cert": true, "data": true, "disk": true, "etcd": true, "memory": true, "journal": true,
}

// procTick is the unit of times in /proc (USER_HZ).
const procTick = 10 * time.Millisecond

// initStartTime parses /proc/1/stat for the start time of init, relative to kernel boot.
func initStartTime(stat string) (time.Duration, error) {
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:]) // starts at field 3, the state
	if len(fields) < 20 {
		return 0, fmt.Errorf("%d fields", len(fields))
	}
	ticks, err := strconv.ParseInt(fields[19], 10, 64)
	return time.Duration(ticks) * procTick, err
}

func parseStamp(s string) (time.Time, error) {
	f, err := strconv.ParseFloat(strings.TrimSuffix(s, ".%N"), 64) // some date programs print %N literally
	if err != nil {
		return time.Time{}, err
	}
	return time.UnixMicro(int64(f * 1e6)), nil
}

// parseJournal reads "MTIME PATH". An operation's name begins with its start, and its last line is written at its end.
func (p *HostProbe) parseJournal(s string) {
	written, file, _ := strings.Cut(s, " ")
	start, _, _ := strings.Cut(path.Base(file), "-")
	from, badName := time.Parse("20060102t150405z", start)
	if to, err := parseStamp(written); badName == nil && err == nil { // somebody else's file is no operation
		p.operations = append(p.operations, facts.Span{From: from, To: to})
	}
}

// parseDisk reads "TOTAL FREE PATH", in KiB.
func (p *HostProbe) parseDisk(s string) error {
	f := strings.SplitN(s, " ", 3)
	if len(f) != 3 {
		return fmt.Errorf("want three fields")
	}
	total, err := strconv.ParseInt(f[0], 10, 64)
	if err != nil {
		return err
	}
	free, err := strconv.ParseInt(f[1], 10, 64)
	if err != nil {
		return err
	}
	d := facts.Disk{Path: f[2], TotalBytes: total << 10, FreeBytes: free << 10}
	if total > 0 {
		d.Used = units.Ratio(float64(total-free) / float64(total))
	}
	p.disks = append(p.disks, d)
	return nil
}

// certificate returns the first certificate in file.
func (p HostProbe) certificate(file string) (*x509.Certificate, error) {
	block, _ := pem.Decode(p.PEM[file])
	if block == nil {
		return nil, fmt.Errorf("%s holds no certificate", file)
	}
	return x509.ParseCertificate(block.Bytes)
}

// apiServerFingerprint is the fingerprint of the certificate that the master's API server
// serves.
func (p HostProbe) apiServerFingerprint() (string, error) {
	c, err := p.certificate(path.Join(kubehost.PKIDir, "apiserver.crt"))
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(c.Raw)
	return hex.EncodeToString(sum[:]), nil
}
