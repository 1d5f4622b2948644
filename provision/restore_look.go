package provision

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/templates"
)

// masterSeen is what a restore needs to know about a master.
type masterSeen struct {
	marker marker
	note   *restoreNote // nil if there is none
	left   *restoreNote // note of a restore abandoned here or while the master was down; may be nil
	noted  time.Time    // start time in the host's note, even a superseded one
	pushed bool         // the note's snapshot is on the host
	lacks  string       // a required file that is missing, or ""
	tags   map[string]string
	restoreFacts
}

// restoreFacts is the parsed output of the probe script.
type restoreFacts struct {
	etcdutl   string // its version, "3.6.8"; "" for none
	etcdFree  int64  // bytes free for etcd's data
	stateFree int64  // bytes free for the state directory
	kubelet   bool   // the kubelet is running
	data      bool   // a write-ahead log exists; an etcd started without data leaves only an empty database
	// token identifies the restore that created the data; "" if etcd created it.
	token    string
	unpacked string          // token of unpacked data that is not yet in place
	kept     string          // tokens in the data directories that were moved aside
	manifest map[string]bool // by component
	runs     map[string]bool // by component: its process is running
	// stranger is set if a running etcd has other data open than the data in place. If the
	// data in place is new, that etcd belongs to the old cluster.
	stranger bool
}

const (
	// restoreMark is the file in a restored member directory that holds the restore's token.
	restoreMark = "ha-install-restore"
	// keptMark is the file in a moved-aside member directory that holds the token of the
	// restore that replaced it.
	keptMark = "ha-install-kept"
)

// restoreLookScript prints one line per fact.
//
//	$1 $2 arguments that identify this host's etcd and API server
const restoreLookScript = `set -u
` + kube.ProcessFunction + kube.HoldsFunction + `free() {
	d=$1
	until [ -d "$d" ]; do d=$(dirname "$d"); done
	df -k --output=avail "$d" | tail -n 1
}
echo etcdutl $(etcdutl version 2>/dev/null | sed -n 's/^etcdutl version: //p')
echo etcd-free $(free /var/lib/etcd)
echo state-free $(free /var/lib/ha-install)
echo kubelet $(systemctl show --property ActiveState --value kubelet.service)
for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
	if [ -e /etc/kubernetes/manifests/$c.yaml ]; then echo manifest $c; fi
done
runs() { if [ -n "$(processes "$2" "$3")" ]; then echo runs "$1"; fi; }
runs etcd etcd "$1"
for p in $(processes etcd "$1"); do
	if ! holds "$p"; then echo stranger; fi
done
runs kube-apiserver kube-apiserver "$2"
runs kube-controller-manager kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf
runs kube-scheduler kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf
for f in /var/lib/etcd/member/wal/*.wal; do
	if [ -e "$f" ]; then echo data yes; break; fi
done
echo token $(cat /var/lib/etcd/member/` + restoreMark + ` 2>/dev/null)
echo unpacked $(for d in /var/lib/etcd/restore-*; do case $d in *.part) ;; *) cat "$d/member/` + restoreMark + `" 2>/dev/null ;; esac; done)
echo kept $(cat /var/lib/etcd/member.ha-install-*/` + keptMark + ` 2>/dev/null)
`

// parseRestoreFacts parses the output of the probe script.
func parseRestoreFacts(text string) (restoreFacts, error) {
	f := restoreFacts{manifest: map[string]bool{}, runs: map[string]bool{}}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch key {
		case "etcdutl":
			f.etcdutl = value
		case "etcd-free", "state-free":
			kib, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				return f, fmt.Errorf("free disk space: %q is not a number of KiB", value)
			}
			if key == "etcd-free" {
				f.etcdFree = kib << 10
			} else {
				f.stateFree = kib << 10
			}
		case "kubelet":
			f.kubelet = value == "active" || value == "activating"
		case "manifest":
			f.manifest[value] = true
		case "runs":
			f.runs[value] = true
		case "stranger":
			f.stranger = true
		case "data":
			f.data = true
		case "token":
			f.token = value
		case "unpacked":
			f.unpacked = value
		case "kept":
			f.kept = value
		}
	}
	return f, nil
}

// stopped returns an error if a control plane component runs, or would after a reboot.
func (f restoreFacts) stopped() error {
	for _, c := range kube.Components {
		switch {
		case f.runs[c]:
			return fmt.Errorf("%s still runs", c)
		case f.manifest[c]:
			return fmt.Errorf("%s still has its manifest and would start again", c)
		}
	}
	return nil
}

// renewed returns an error unless the restore's data is in place and no etcd runs on
// other data. A leftover etcd keeps using the directory that was moved aside.
func (f restoreFacts) renewed(token string) error {
	switch {
	case f.token != token:
		return phase.Final(fmt.Errorf("%s is not from this restore", etcdMember))
	case f.stranger:
		return errors.New("a running etcd has other data open than the restored data")
	}
	return nil
}

// etcdArgument and apiArgument identify a master's own processes.
func etcdArgument(ih inventory.Host) string {
	return "--advertise-client-urls=https://" + net.JoinHostPort(ih.IP().String(), "2379")
}

func apiArgument(ih inventory.Host) string { return "--advertise-address=" + ih.IP().String() }

func lookAtRestore(ctx context.Context, ih inventory.Host, h host.Reader) (restoreFacts, error) {
	out, err := h.Query(ctx, "sh", "-c", restoreLookScript, "sh", etcdArgument(ih), apiArgument(ih))
	if err != nil {
		return restoreFacts{}, err
	}
	return parseRestoreFacts(string(out))
}

// seeMasters inspects all masters in parallel.
func (s *Site) seeMasters(ctx context.Context) (map[string]masterSeen, error) {
	var mu sync.Mutex
	seen := map[string]masterSeen{}
	err := s.onAll(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		m, err := seeMaster(ctx, ih, h)
		mu.Lock()
		defer mu.Unlock()
		seen[ih.Name] = m
		return err
	})
	heed(seen)
	return seen, err
}

// masterFiles lists the files that a master needs to start. They come from kubeadm's
// join and from the cluster's keys.
func masterFiles() []string {
	files := append([]string{kube.KubeletConfig}, prepared...)
	for _, name := range pki.Names {
		files = append(files, kube.PKIDir+"/"+name)
	}
	return append(files, templates.EncryptionConfigPath)
}

func seeMaster(ctx context.Context, ih inventory.Host, h host.Reader) (m masterSeen, err error) {
	if m.marker, err = readMarker(ctx, h); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return m, err
	}
	if m.note, err = readRestoreNote(ctx, h); err != nil {
		return m, err
	}
	files := masterFiles()
	there, err := h.Stat(ctx, files...)
	if err != nil {
		return m, err
	}
	for _, f := range files {
		if _, ok := there[f]; !ok {
			m.lacks = f
			break
		}
	}
	if m.note != nil {
		snapshot := snapshotPath(m.note.SHA256)
		if there, err = h.Stat(ctx, snapshot); err != nil {
			return m, err
		}
		m.pushed = there[snapshot].Sum == m.note.SHA256
	}
	if m.tags, err = manifestTags(ctx, h); err != nil {
		return m, err
	}
	m.restoreFacts, err = lookAtRestore(ctx, ih, h)
	return m, err
}
