package state

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

//go:embed *.sh
var scripts embed.FS

// RestoreFacts is the parsed output of the probe script.
type RestoreFacts struct {
	Etcdutl   string // its version, "3.6.8"; "" for none
	EtcdFree  int64  // bytes free for etcd's data
	StateFree int64  // bytes free for the state directory
	Kubelet   bool   // the kubelet is running
	Data      bool   // a write-ahead log exists; an etcd started without data leaves only an empty database
	// Token identifies the restore that created the data; "" if etcd created it.
	Token    string
	Unpacked string          // token of unpacked data that is not yet in place
	Kept     string          // tokens in the data directories that were moved aside
	Manifest map[string]bool // by component
	Runs     map[string]bool // by component: its process is running
	// StaleEtcd is set if a running etcd has other data open than the data in place. If the
	// data in place is new, that etcd belongs to the old cluster.
	StaleEtcd bool
}

const (
	// RestoreMark is the file in a restored member directory that holds the restore's token.
	RestoreMark = "ha-install-restore"
	// KeptMark is the file in a moved-aside member directory that holds the token of the
	// restore that replaced it.
	KeptMark = "ha-install-kept"
)

var restoreProbeScript = shell.Script(scripts, "state/restore_probe.sh", shell.Values{
	"PROCESSES":    kubehost.ProcessFunction,
	"HOLDS":        kubehost.HoldsFunction,
	"RESTORE_MARK": RestoreMark,
	"KEPT_MARK":    KeptMark,
})

// ParseRestoreFacts parses the output of the probe script.
func ParseRestoreFacts(text string) (RestoreFacts, error) {
	f := RestoreFacts{Manifest: map[string]bool{}, Runs: map[string]bool{}}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch key {
		case "etcdutl":
			f.Etcdutl = value
		case "etcd-free", "state-free":
			kib, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				return f, fmt.Errorf("free disk space: %q is not a number of KiB", value)
			}
			if key == "etcd-free" {
				f.EtcdFree = kib << 10
			} else {
				f.StateFree = kib << 10
			}
		case "kubelet":
			f.Kubelet = value == "active" || value == "activating"
		case "manifest":
			f.Manifest[value] = true
		case "runs":
			f.Runs[value] = true
		case "stranger":
			f.StaleEtcd = true
		case "data":
			f.Data = true
		case "token":
			f.Token = value
		case "unpacked":
			f.Unpacked = value
		case "kept":
			f.Kept = value
		}
	}
	return f, nil
}

// Stopped returns an error if a control plane component runs, or would after a reboot.
func (f RestoreFacts) Stopped() error {
	for _, c := range kube.Components {
		switch {
		case f.Runs[c]:
			return fmt.Errorf("%s still runs", c)
		case f.Manifest[c]:
			return fmt.Errorf("%s still has its manifest and would start again", c)
		}
	}
	return nil
}

// CheckRestored returns an error unless the restore's data is in place and no etcd runs on
// other data. A leftover etcd keeps using the directory that was moved aside.
func (f RestoreFacts) CheckRestored(token string) error {
	switch {
	case f.Token != token:
		return phase.Final(fmt.Errorf("%s is not from this restore", layout.EtcdMemberDir))
	case f.StaleEtcd:
		return errors.New("a running etcd has other data open than the restored data")
	}
	return nil
}

// ProbeRestoreFacts runs restoreProbeScript on a master.
func ProbeRestoreFacts(ctx context.Context, ih inventory.Host, h host.Reader) (RestoreFacts, error) {
	out, err := h.Query(ctx, "sh", "-c", restoreProbeScript, "sh", layout.EtcdArgument(ih), layout.APIArgument(ih))
	if err != nil {
		return RestoreFacts{}, err
	}
	return ParseRestoreFacts(string(out))
}

// requiredMasterFiles lists the files that a master needs to start. They come from kubeadm's
// join and from the cluster's keys.
func requiredMasterFiles() []string {
	files := append([]string{kubehost.KubeletConfig}, layout.MasterCredentials...)
	for _, name := range pki.Names {
		files = append(files, kubehost.PKIDir+"/"+name)
	}
	return files
}

// Master is what a restore needs to know about a master.
type Master struct {
	Marker      Marker
	Note        *RestoreNote // nil if there is none
	Abandoned   *RestoreNote // note of a restore abandoned here or while the master was down; may be nil
	noteBegan   time.Time    // start time in the host's note, even a superseded one
	Pushed      bool         // the note's snapshot is on the host
	MissingFile string       // a required file that is missing, or ""
	Tags        map[string]string
	RestoreFacts
}

// Bare reports whether a host has no control plane state.
func (m Master) Bare() bool {
	return !m.Marker.Established && !m.Data && len(m.Manifest) == 0 && len(m.Runs) == 0
}

// Unused reports whether a host has no cluster state. An ownership marker with only this
// cluster's name does not count.
func (m Master) Unused(cluster string) bool {
	return (m.Marker.Cluster == "" || m.Marker.Cluster == cluster) && m.Marker.CASHA256 == "" && m.Bare()
}

// ReadMaster reads a master's marker, restore note, files and processes, side by side.
func ReadMaster(ctx context.Context, ih inventory.Host, h host.Reader, adopted bool) (m Master, _ error) {
	var marker, note, files, tags, facts error
	var reads sync.WaitGroup
	reads.Go(func() { m.Marker, marker = ReadMarker(ctx, h) })
	reads.Go(func() { m.Note, m.Pushed, note = readNote(ctx, h) })
	reads.Go(func() { m.MissingFile, files = firstMissingFile(ctx, h, adopted) })
	reads.Go(func() { m.Tags, tags = ManifestTags(ctx, h) })
	reads.Go(func() { m.RestoreFacts, facts = ProbeRestoreFacts(ctx, ih, h) })
	reads.Wait()
	if errors.Is(marker, fs.ErrNotExist) {
		marker = nil
	}
	return m, cmp.Or(marker, note, files, tags, facts)
}

// readNote also reports whether the master has the note's snapshot.
func readNote(ctx context.Context, h host.Reader) (_ *RestoreNote, pushed bool, _ error) {
	note, err := RestoreRecord.Read(ctx, h)
	if note == nil || err != nil {
		return note, false, err
	}
	snapshot := SnapshotPath(note.SHA256)
	there, err := h.Stat(ctx, snapshot)
	return note, there[snapshot].Sum == note.SHA256, err
}

func firstMissingFile(ctx context.Context, h host.Reader, adopted bool) (string, error) {
	files := requiredMasterFiles()
	if !adopted {
		files = append(files, templates.EncryptionConfigPath)
	}
	there, err := h.Stat(ctx, files...)
	if err != nil {
		return "", err
	}
	for _, f := range files {
		if _, ok := there[f]; !ok {
			return f, nil
		}
	}
	return "", nil
}
