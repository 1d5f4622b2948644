package hostfacts

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/software/distribution"
)

// errTruncated means that the output lacks its last line.
var errTruncated = errors.New("the output is truncated")

// parser fills Facts line by line. finish computes the facts that span several lines.
type parser struct {
	f          Facts
	begin, end time.Time
	osRelease  []byte
	listeners  []rawListener
	sockets    map[string]string // inode -> process
	fib        []string
	route      []string
	firewalls  map[string]bool
	ufwEnabled bool
}

type rawListener struct {
	Listener
	inode string
}

// Parse reads the output of facts.sh. Sent and received are the
// operator's clock around the query.
func Parse(out []byte, sent, received time.Time) (Facts, error) {
	p, err := parseLines(out)
	if err != nil {
		return Facts{}, err
	}
	if p.begin.IsZero() || p.end.IsZero() {
		return Facts{}, fmt.Errorf("read the host's facts: %w", errTruncated)
	}
	p.finish(sent, received)
	return p.f, nil
}

func parseLines(out []byte) (parser, error) {
	p := parser{sockets: map[string]string{}, firewalls: map[string]bool{}}
	p.f = Facts{MTUs: map[string]int{}, Tools: map[string]bool{}, Sysctls: map[string]string{},
		SysctlWritable: map[string]bool{}, Modules: map[string]bool{}, MACs: map[string]string{}}
	for line := range bytes.Lines(out) {
		key, value, ok := strings.Cut(strings.TrimRight(string(line), "\r\n"), "=")
		if !ok {
			continue
		}
		if err := p.line(key, value); err != nil {
			return parser{}, fmt.Errorf("read the host's facts: %s=%q: %w", key, value, err)
		}
	}
	return p, nil
}

// line parses one line. It skips values that some systems omit or format
// differently; the check that needs such a value reports it.
func (p *parser) line(key, value string) (err error) {
	f := &p.f
	if name, ok := strings.CutPrefix(key, "sysctl_"); ok && key != "sysctl_writable" {
		f.Sysctls[name] = value
		return nil
	}
	switch key {
	case "clock_begin":
		p.begin, err = parseClock(value)
	case "clock_end":
		p.end, err = parseClock(value)
	case "kernel":
		f.Kernel = value
	case "machine":
		f.Machine = value
	case "hostname":
		f.Hostname = value
	case "cores":
		f.Cores, _ = strconv.Atoi(value)
	case "memory_kb":
		kb, _ := strconv.ParseInt(value, 10, 64)
		f.MemoryMB = kb / 1024
	case "systemd":
		f.Systemd = true
	case "nameless":
		f.Nameless = true
	case "resolv_conf":
		f.ResolvConf = value
	case "container":
		f.Container = value
	case "boot_id":
		f.BootID = value
	case "machine_id":
		f.MachineID = value
	case "product_uuid":
		f.ProductUUID = strings.ToLower(value)
	case "selinux":
		f.SELinuxEnforcing = value == "1"
	case "cgroup_fs":
		f.CgroupFS = value
	case "cgroup_controllers":
		f.CgroupControllers = strings.Fields(value)
	case "sysctl_writable":
		f.SysctlWritable[value] = true
	case "module":
		f.Modules[value] = true
	case "modules_known":
		f.ModulesKnown = true
	case "tool":
		f.Tools[value] = true
	default:
		p.listLine(key, value)
	}
	return err
}

// listLine takes the lines whose key repeats.
func (p *parser) listLine(key, value string) {
	f := &p.f
	switch key {
	case "os":
		p.osRelease = append(p.osRelease, value+"\n"...)
	case "swap_at_boot":
		f.SwapAtBoot = append(f.SwapAtBoot, value)
	case "setting", "unknown_setting":
		if s := strings.SplitN(value, " ", 3); len(s) == 3 {
			f.SysctlFiles = append(f.SysctlFiles, Sysctl{File: s[0], Key: s[1], Value: s[2], Unknown: key != "setting"})
		}
	case "container_id":
		f.Containers++
	case "pod_rules":
		f.PodRules = append(f.PodRules, value)
	case "auto":
		f.AutoUpgrade, f.AutoReboot = f.AutoUpgrade || value == "upgrade", f.AutoReboot || value == "reboot"
	case "swap":
		if fields := strings.Fields(value); len(fields) >= 5 && fields[0] != "Filename" {
			f.Swaps = append(f.Swaps, fields[0])
		}
	case "readonly":
		f.ReadOnly = append(f.ReadOnly, value)
	case "disk":
		f.Disks = appendDisk(f.Disks, value)
	case "file":
		f.Files = append(f.Files, value)
	case "ca":
		if data, err := base64.StdEncoding.DecodeString(value); err == nil && len(data) > 0 {
			f.CA = Fingerprint(data)
		}
	case "journal":
		f.Journal = journalCluster(value)
	case "runtime":
		f.Runtimes = append(f.Runtimes, value)
	default:
		p.networkLine(key, value)
	}
}

// networkLine parses the repeatable keys about addresses, ports, firewalls and DNS.
func (p *parser) networkLine(key, value string) {
	f := &p.f
	switch key {
	case "addr":
		f.Addresses = appendAddress(f.Addresses, value)
	case "fib":
		p.fib = append(p.fib, value)
	case "route":
		p.route = append(p.route, value)
	case "inet6":
		f.Addresses = appendInet6(f.Addresses, value)
	case "mac":
		if name, mac, ok := strings.Cut(value, " "); ok {
			f.MACs[name] = mac
		}
	case "mtu":
		name, size, _ := strings.Cut(value, " ")
		f.MTUs[name], _ = strconv.Atoi(size)
	case "node_ip":
		f.NodeIP, f.NodeIPv6 = nodeIPs(value)
	case "listen":
		p.listen(value)
	case "socket":
		if s := strings.SplitN(value, " ", 3); len(s) == 3 {
			p.sockets[s[0]] = fmt.Sprintf("%s (pid %s)", s[2], s[1])
		}
	case "firewall":
		p.firewalls[value] = true
	case "ufw":
		p.ufwEnabled = p.ufwEnabled || strings.EqualFold(strings.ReplaceAll(value, " ", ""), "ENABLED=yes")
	case "cni":
		f.CNIConfigs = append(f.CNIConfigs, value)
	case "resolv":
		if fields := strings.Fields(value); len(fields) > 1 && fields[0] == "nameserver" {
			if a, err := netip.ParseAddr(fields[1]); err == nil {
				f.NameServers = append(f.NameServers, a)
			}
		}
	case "resolved":
		if fields := strings.Fields(value); len(fields) > 0 {
			if a, err := netip.ParseAddr(fields[0]); err == nil && !slices.Contains(f.Resolved, a) {
				f.Resolved = append(f.Resolved, a)
			}
		}
	case "resolved_asked":
		f.ResolvedAsked = true
	default:
		f.surroundingsLine(key, value)
	}
}

func (p *parser) finish(sent, received time.Time) {
	f := &p.f
	seen := map[Listener]bool{}
	for _, l := range p.listeners {
		l.Process = p.sockets[l.inode]
		if !seen[l.Listener] {
			seen[l.Listener] = true
			f.Listeners = append(f.Listeners, l.Listener)
		}
	}
	if len(p.fib) > 0 {
		f.Addresses = append(f.Addresses, addressesOf(p.fib, p.route)...)
	}
	if p.firewalls["firewalld"] {
		f.Firewalls = append(f.Firewalls, "firewalld")
	}
	// ufw's unit says nothing: it is active on every Ubuntu, and "ufw enable" does not start it.
	if p.ufwEnabled {
		f.Firewalls = append(f.Firewalls, "ufw")
	}
	if p.firewalls["nftables"] && len(f.Firewalls) == 0 {
		f.Firewalls = append(f.Firewalls, "nftables")
	}
	f.Now, f.OS = p.end, distribution.Identify(p.osRelease)
	f.ClockOffset, f.ClockError = clockOffset(sent, p.begin, p.end, received)
}

// clockOffset is NTP's arithmetic: four stamps, the host's two in the middle.
func clockOffset(sent, begin, end, received time.Time) (offset, uncertainty time.Duration) {
	offset = (begin.Sub(sent) + end.Sub(received)) / 2
	return offset, max((received.Sub(sent)-end.Sub(begin))/2, 0)
}

func parseClock(s string) (time.Time, error) {
	whole, fraction, _ := strings.Cut(s, ".")
	sec, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("expected seconds.nanoseconds: %w", err)
	}
	// Some date commands print %N literally; then whole seconds will do.
	nsec, _ := strconv.ParseInt(fraction, 10, 64)
	if sec <= 0 || sec > math.MaxInt32*int64(4) {
		return time.Time{}, fmt.Errorf("%d seconds is not a valid date", sec)
	}
	return time.Unix(sec, nsec), nil
}

// journalCluster reads the cluster name from the base64-encoded journal header. It
// returns "" if the header is unreadable.
func journalCluster(encoded string) string {
	data, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return ""
	}
	var j struct {
		Cluster string `json:"cluster"`
		Name    string `json:"name"`
	}
	if json.Unmarshal(data, &j) != nil {
		return ""
	}
	if j.Cluster != "" {
		return j.Cluster
	}
	return j.Name
}

// Fingerprint identifies a CA: the SHA-256, in lower-case hex, of the first
// certificate in the PEM bytes, or of the bytes when they hold none.
func Fingerprint(ca []byte) string {
	for rest := ca; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if cert, err := x509.ParseCertificate(block.Bytes); block.Type == "CERTIFICATE" && err == nil {
			ca = cert.Raw
			break
		}
	}
	sum := sha256.Sum256(ca)
	return hex.EncodeToString(sum[:])
}
