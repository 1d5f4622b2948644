package sim

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/test/bufconn"
	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// File is a regular file on a host.
type File struct {
	Mode    fs.FileMode
	Content []byte
}

// contentKey returns the address of the content as a cache key, or nil if empty. Contents are
// replaced, never modified.
func (f File) contentKey() *byte {
	if len(f.Content) == 0 {
		return nil
	}
	return &f.Content[0]
}

func (f File) sum() string {
	digest := sha256.Sum256(f.Content)
	return hex.EncodeToString(digest[:])
}

// Host is one machine. A test may read and set its fields between runs.
type Host struct {
	Files           map[string]File
	Packages        map[string]string // name -> dpkg's status
	PackageVersions map[string]string // by name; "" if not installed from a bundle
	Units           map[string]*Unit
	Images          map[string]string // reference -> digest
	Sysctls         string            // what sysctl --system last read
	Reloaded        string            // the unit files that systemd last read
	Rules           int               // packet filter rules of a pod network
	PolicyRules     bool              // kube-router's chains exist
	Bridge          string            // UID of the Node whose pod network is set up, or ""
	Aside           []string          // what was moved aside, by its old name
	// Lost lists deleted or overwritten files that may hold cluster data or keys. It must stay
	// empty.
	Lost []string
	// Hostname is the hostname; default: the name in the inventory.
	Hostname string
	// Machine is what uname -m says; default: x86_64.
	Machine string
	// Down makes every dial to a port of the host fail silently.
	Down bool
	// ForbidsTunnels makes the host's sshd refuse tunnels, as with AllowTcpForwarding no.
	ForbidsTunnels bool
	KubeletRejects []string // the masters whose API servers cannot call its kubelet
	KubeletRedials int      // how often its API server was made to open a new connection to a kubelet
	// Clock is how far the host's clock is ahead. Filled is extra disk usage in KiB, on a 40 GB
	// disk that is a quarter full.
	Clock  time.Duration
	Filled int
	// StepFails is the ID of a step that does all its work and then exits with 1.
	StepFails string
	// KubeletDies is the restart count of a crash-looping kubelet; 0 for a healthy one.
	KubeletDies int
	// BacksOff makes the kubelet miss that its API server is up, until the kubelet restarts.
	BacksOff bool
	// APIServerAge is added to the time for which its API server has run, until that restarts gracefully.
	APIServerAge time.Duration
	// clientsSentAway means that its API server has shut down gracefully since its member was last defragmented.
	clientsSentAway bool
	// ReadOnly makes every write fail, as a broken disk does.
	ReadOnly bool
	Disk
	// EtcdDown keeps etcd from starting.
	EtcdDown bool
	// DpkgLocked is the number of dpkg calls that find its lock taken.
	DpkgLocked int
	// DoesNotStart is a version whose API server never comes up on the host.
	DoesNotStart string
	// Rejects holds, by component, a text that keeps it from starting if its manifest has it.
	Rejects map[string]string
	// Stuck holds, by component, what the kubelet runs whatever the manifest says.
	Stuck map[string]corev1.Container
	// NoMirrorPods makes admission reject the mirror pods of the host's kubelet.
	NoMirrorPods bool
	// RegisteredWith holds the flags of the kubelet that made the Node.
	RegisteredWith string
	// NoEtcdutl simulates a missing etcdutl.
	NoEtcdutl bool
	// Unreadable makes etcd fail to open the host's data. Lags is how many revisions that data
	// is behind.
	Unreadable bool
	Lags       int64
	// Deposed gives the host's log a last entry of an earlier term than the others'. With a negative Lags,
	// it is a former leader with entries that nobody acknowledged.
	Deposed bool
	// Behind keeps a learner from ever catching up with the leader.
	Behind bool
	// DropsVRRP simulates a firewall that drops incoming VRRP.
	DropsVRRP bool
	// Connections is what ss lists.
	Connections string
	// LoginFrom is the address from which the operator's logins arrive; default: one outside the cluster.
	LoginFrom string
	// Minimal is a host that gets perl only with keepalived.
	Minimal bool
	// Kernel is the release of a kernel that gets br_netfilter only with its kernel-modules-extra, or "".
	Kernel string
	// Unsynced keeps the running scheduler from becoming ready.
	Unsynced bool

	// VRRPPackets holds the VRRP packets on the host's link, starting at the IP header.
	VRRPPackets [][]byte

	// Epoch is the lock's fencing epoch. Journals holds the journal lines by operation ID.
	Epoch    string
	Journals map[string][]string

	holder     *lock       // nil if unlocked
	by         host.Holder // who raised the epoch
	w          *World
	name       string
	address    string
	ipv6       string // "" without one
	peerURL    string
	unreported bool // its kubelet started while there was no API
	moved      bool // by Renumber
	servers    map[string]*bufconn.Listener
	tunnels    map[*tunnel]bool

	turn      int                  // round-robin position
	drained   map[string]bool      // servers that HAProxy has drained
	enables   map[string]time.Time // when a timer re-enables each server
	off       bool                 // no power
	gone      bool                 // permanently off
	lostData  string               // ID of the member whose data was wiped
	boots     int
	rebooting bool      // a timer is about to reboot it
	offSince  time.Time // when it last lost its power
	lostUntil time.Time // when the connection returns
	steps     map[string]*step
	// unfollowed holds the steps whose next poll loses the connection.
	unfollowed map[string]bool

	failing       *failure  // a drill's active fault, or nil
	orphans       bool      // its containers run without their kubelet
	apiEnded      bool      // its API server stopped while the kubelet was down
	held          time.Time // when the paused API server resumes
	etcdHas       string    // the ID of the data that its etcd has open; "" while none runs
	etcdTrusts    File      // the CA that etcd was started with
	etcdRuns      string    // the manifest that etcd was started from
	apiRuns       string    // the version that the API server was started in
	podsRead      string    // the files of /etc/kubernetes as they were when the pods began
	kubeletRuns   string    // the version that the kubelet was started in
	etcdBack      time.Time // etcd does not serve before this time
	etcdUp        time.Time // when etcd began to serve; zero: long ago
	waits         bool      // its etcd has seen no quorum since it started
	unheard       bool      // its etcd stopped without moving leadership
	isolated      time.Time // when its etcd was partitioned
	isolatedUntil time.Time

	work work // on a database with weight

	// DestinationsSay is the error with which the destinations of backups refuse this host; "" if they work.
	DestinationsSay string

	damaged       bool                // by Damage
	olderServer   string              // the endpoint that Revert has given its kubelet back
	newerServer   string              // the endpoint that Revert has taken from another host
	takenSettings File                // the haproxy.cfg that Damage has taken
	missed        []string            // the writes of Write that its data lacks
	stopped       *contents           // what its data holds instead; nil if it lacks none
	secrets       *[len(caFiles)]File // as inspectSecrets has last seen them
}

// Unit is a systemd service.
type Unit struct {
	Active    bool
	Enabled   bool
	Runs      string   // the configuration that it read when it was started or reloaded
	Flags     string   // the kubelet's, as it read them when it was started
	retries   bool     // it exits at once, and systemd starts it again
	peers     []string // keepalived's, by that configuration
	router    string   // its router ID
	source    string   // the address that it sends from
	addresses []string // keepalived's VIPs, or what HAProxy binds
}

func newHost(w *World, ih inventory.Host) *Host {
	return &Host{
		Files: map[string]File{}, Packages: map[string]string{"dpkg": installed}, PackageVersions: map[string]string{}, Units: map[string]*Unit{}, Images: map[string]string{},
		Epoch: "0", Journals: map[string][]string{}, w: w, name: ih.Name, address: ih.IP().String(), peerURL: "https://" + net.JoinHostPort(ih.IP().String(), "2380"), servers: map[string]*bufconn.Listener{}, tunnels: map[*tunnel]bool{}, steps: map[string]*step{},
		drained: map[string]bool{}, enables: map[string]time.Time{}, ipv6: ih.IPv6Address,
	}
}

// Name is the host's name in the inventory.
func (h *Host) Name() string { return h.name }

// Close does nothing.
func (h *Host) Close() error { return nil }

// Put writes a file without a remote call, for preparing a host.
func (h *Host) Put(path string, mode fs.FileMode, content string) {
	h.Files[path] = File{mode, []byte(content)}
}

// ReadFile implements host.Reader.
func (h *Host) ReadFile(ctx context.Context, path string) (data []byte, err error) {
	err = h.call(ctx, "read "+path, false, 1, once(func() error {
		f, ok := h.Files[path]
		if !ok {
			return fmt.Errorf("%s: %s: %w", h.name, path, fs.ErrNotExist)
		}
		data = bytes.Clone(f.Content)
		return nil
	}))
	return data, err
}

// Stat implements host.Reader. A directory exists if it contains a file.
func (h *Host) Stat(ctx context.Context, paths ...string) (seen map[string]host.FileInfo, err error) {
	seen = map[string]host.FileInfo{}
	err = h.call(ctx, "stat "+strings.Join(paths, " "), false, 1, once(func() error {
		for _, p := range paths {
			if f, ok := h.Files[p]; ok {
				seen[p] = host.FileInfo{Mode: f.Mode, Size: int64(len(f.Content)), Sum: f.sum()}
			} else if len(h.under(p)) > 0 || p == bridgeLink && h.Bridge != "" {
				seen[p] = host.FileInfo{Mode: fs.ModeDir | 0o755}
			}
		}
		return nil
	}))
	if err != nil {
		return nil, err
	}
	return seen, nil
}

// under are the paths of the files at or below path, sorted.
func (h *Host) under(path string) []string {
	var found []string
	for p := range h.Files {
		if below, ok := strings.CutPrefix(p, path); ok && (below == "" || below[0] == '/') {
			found = append(found, p)
		}
	}
	slices.Sort(found)
	return found
}

// Upload implements host.Writer.
func (h *Host) Upload(ctx context.Context, f host.File) (bool, error) {
	changed, err := h.UploadAll(ctx, []host.File{f})
	return len(changed) > 0, err
}

// UploadAll writes files in order. A cut midway leaves the first half new and the rest old, but
// no partial file.
func (h *Host) UploadAll(ctx context.Context, files []host.File) (changed []string, err error) {
	names := make([]string, len(files))
	contents := make([][]byte, len(files))
	for i, f := range files {
		if names[i], contents[i] = f.Path, f.Content; f.Open == nil {
			continue
		}
		if contents[i], err = readAll(f); err != nil {
			return nil, fmt.Errorf("%s: upload %s: %w", h.name, f.Path, err)
		}
	}
	err = h.call(ctx, "upload "+strings.Join(names, " "), true, len(files), func(i int) error {
		now := File{files[i].Mode, contents[i]}
		was, there := h.Files[files[i].Path]
		if there && was.Mode == now.Mode && bytes.Equal(was.Content, now.Content) {
			return nil
		}
		if there && !bytes.Equal(was.Content, now.Content) && h.precious(files[i].Path) && !prolongs(was.Content, now.Content) {
			h.Lost = append(h.Lost, "overwrote "+files[i].Path)
		}
		h.Files[files[i].Path] = now
		changed = append(changed, files[i].Path)
		return nil
	})
	return changed, err
}

func readAll(f host.File) ([]byte, error) {
	r, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	if err == nil && (File{Content: data}).sum() != f.Sum {
		err = fmt.Errorf("the sum is not %s", f.Sum)
	}
	return data, err
}

// precious reports whether losing the file could lose the cluster: etcd data, and keys once
// such data exists.
func (h *Host) precious(path string) bool {
	if strings.HasPrefix(path, etcdDir+"/") {
		return !strings.HasPrefix(path, survivorDir+"/") && !strings.HasPrefix(path, etcdDir+"/restore-") // copies
	}
	unused := strings.Contains(path, "/.") && strings.HasSuffix(path, ".ha-install") // staged, and not yet renamed
	copies := path == pkiDir+"/both-cas.crt"                                         // of two public certificates
	return strings.HasPrefix(path, pkiDir+"/") && h.w.anyData() && !unused && !copies
}

// anyData reports whether any host holds etcd data.
func (w *World) anyData() bool {
	for _, h := range w.hosts {
		if len(h.under(etcdDir)) > 0 {
			return true
		}
	}
	return false
}

// MoveAside implements host.Writer.
func (h *Host) MoveAside(ctx context.Context, path string) (to string, err error) {
	err = h.call(ctx, "move aside "+path, true, 1, once(func() error {
		found := h.under(path)
		if len(found) == 0 {
			return nil
		}
		h.Aside = append(h.Aside, path)
		to = fmt.Sprintf("%s.ha-install-%d", path, len(h.Aside))
		for _, p := range found {
			h.Files[to+strings.TrimPrefix(p, path)] = h.Files[p]
			delete(h.Files, p)
		}
		if path == templates.CNIConfigDir { // containerd exits when this directory disappears
			if u := h.Units["containerd.service"]; u != nil {
				u.Active = false
			}
		}
		return nil
	}))
	return to, err
}

// Entries lists what a directory holds, a path a line, but not what was moved aside.
func (h *Host) Entries(directory string) string {
	var found []string
	for _, p := range h.under(directory) {
		name, _, _ := strings.Cut(strings.TrimPrefix(p, directory+"/"), "/")
		if !strings.Contains(name, ".ha-install-") {
			found = append(found, directory+"/"+name+"\n")
		}
	}
	return strings.Join(slices.Compact(found), "")
}

// remove is rm -rf, which must not touch what is precious.
func (h *Host) remove(path string) {
	for _, p := range h.under(path) {
		if h.precious(p) || strings.Contains(p, ".ha-install-") {
			h.Lost = append(h.Lost, "deleted "+p)
		}
		delete(h.Files, p)
	}
}

// hostname returns the hostname.
func (h *Host) hostname() string { return cmp.Or(h.Hostname, h.name) }
