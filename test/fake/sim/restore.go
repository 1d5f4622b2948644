package sim

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// Paths that must match those in the product's restore scripts.
const (
	restoreMark   = "/ha-install-restore"
	keptMark      = "/ha-install-kept"
	memberDir     = etcdDir + "/member"
	emptyDB       = memberDir + "/snap/db"
	manifestsDir  = "/etc/kubernetes/manifests/"
	initialInMark = "/initial-cluster" // simulator only: real etcd keeps this in its database
	madeMark      = "/made"            // simulator only: identifies one unpacking of a snapshot
)

// controlPlaneComponents are the components of a control plane.
var controlPlaneComponents = []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}

// idOf derives a new member's ID from the cluster token and its name.
func idOf(token, name string) uint64 {
	sum := fnv.New64a()
	fmt.Fprint(sum, token, name)
	return sum.Sum64()
}

// RestoreFacts answers state/restore_probe.sh.
func (h *Host) RestoreFacts() []byte {
	var b strings.Builder
	version := EtcdOf(h.programVersion("kubeadm"))
	if h.NoEtcdutl {
		version = ""
	}
	free := 30<<20 - h.Filled
	fmt.Fprintf(&b, "etcdutl %s\netcd-free %d\nstate-free %[2]d\n", version, free)
	state := "inactive"
	if h.active("kubelet.service") {
		state = "active"
	}
	fmt.Fprintln(&b, "kubelet", state)
	for _, c := range controlPlaneComponents {
		if _, ok := h.Files[manifestsDir+c+".yaml"]; ok {
			fmt.Fprintln(&b, "manifest", c)
		}
	}
	runs := map[string]bool{"etcd": h.etcdProcess(), "kube-apiserver": h.apiUp()}
	for _, c := range slices.Sorted(maps.Keys(runs)) {
		if runs[c] {
			fmt.Fprintln(&b, "runs", c)
		}
	}
	if h.EtcdState() == "runs with other data" {
		fmt.Fprintln(&b, "stranger")
	}
	if slices.ContainsFunc(h.under(memberDir), func(p string) bool { return p != emptyDB }) {
		fmt.Fprintln(&b, "data yes")
	}
	fmt.Fprintln(&b, "token", string(h.Files[memberDir+restoreMark].Content))
	for _, p := range slices.Sorted(maps.Keys(h.Files)) {
		if strings.HasPrefix(p, etcdDir+"/restore-") && strings.HasSuffix(p, restoreMark) {
			fmt.Fprintln(&b, "unpacked", string(h.Files[p].Content))
		}
	}
	var kept []string
	for _, dir := range h.kept() {
		kept = append(kept, string(h.Files[dir+keptMark].Content))
	}
	fmt.Fprintln(&b, "kept", strings.Join(kept, " "))
	return []byte(b.String())
}

// etcdProcess reports whether an etcd of any cluster runs on the host.
func (h *Host) etcdProcess() bool {
	_, manifest := h.Files[etcdManifest]
	return h.etcdHas != "" && !h.off && !h.EtcdDown && h.bindsEtcd() && (h.orphans || manifest && h.active("kubelet.service"))
}

// Unpack creates a new member's data from a snapshot, beside the current data.
func (h *Host) Unpack(snapshot, token, name, cluster, bump string) []func() error {
	dir := etcdDir + "/restore-" + token
	return []func() error{
		func() error {
			for p := range h.Files {
				if strings.HasPrefix(p, etcdDir+"/restore-") {
					delete(h.Files, p)
				}
			}
			return nil
		},
		func() error {
			if _, ok := h.Files[snapshot]; !ok {
				return h.failure([]string{"etcdutl", "snapshot", "restore", snapshot}, 1, "no such file")
			}
			h.Put(dir+".part/member/id", 0o600, fmt.Sprint(idOf(token, name)))
			h.Put(dir+".part/member"+initialInMark, 0o600, cluster+" "+bump)
			if label := h.w.labelOf(h.Files[snapshot].Content); label != "" {
				h.Put(dir+".part/member"+labelMark, 0o600, label)
			}
			h.w.etcd.unpacked++
			h.Put(dir+".part/member"+madeMark, 0o600, fmt.Sprint(h.w.etcd.unpacked))
			return nil
		},
		func() error {
			h.Rename(dir+".part", dir)
			h.Put(dir+"/member"+restoreMark, 0o600, token)
			return nil
		},
	}
}

// Rename is mv.
func (h *Host) Rename(from, to string) {
	for _, p := range h.under(from) {
		h.Files[to+strings.TrimPrefix(p, from)] = h.Files[p]
		delete(h.Files, p)
	}
}

// StopControlPlane stops the control plane components and keeps them from restarting.
func (h *Host) StopControlPlane(kept string) []func() error {
	acts := []func() error{func() error { h.halt("kubelet.service"); return nil }}
	for _, c := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"} {
		acts = append(acts, func() error { h.Rename(manifestsDir+c+".yaml", kept+"/"+c+".yaml"); return nil })
	}
	return append(acts,
		func() error { h.apiEnded = true; return nil },
		func() error { h.etcdHas, h.orphans = "", false; return nil },
	)
}

// MarkKept marks member data that is about to be moved aside.
func (h *Host) MarkKept(token string) {
	if h.data() != "" {
		h.Put(memberDir+keptMark, 0o600, token)
	}
}

// kept returns the marked directories that were moved aside.
func (h *Host) kept() []string {
	var all []string
	for _, p := range slices.Sorted(maps.Keys(h.Files)) {
		if dir, marked := strings.CutSuffix(p, keptMark); marked && strings.HasPrefix(dir, memberDir+".ha-install-") {
			all = append(all, dir)
		}
	}
	return all
}

// formerCluster is what the data that a restore has moved aside holds. It is never changed.
type formerCluster struct {
	etcd etcdState
	api  *kubeapi.Server
}

// abandon returns to the former cluster, if a member of this restore has started.
func (w *World) abandon(token string) {
	e := w.etcd
	if w.etcd.abandoned = token; e.token != token {
		return
	}
	if len(e.made) > len(e.members)/2 {
		w.accuse("a restore is rolled back although a quorum of its members has run")
	}
	w.etcd, w.API = e.before.etcd.clone(), e.before.api.Clone()
	w.etcd.abandoned = token
	control(w.API)
}

// RollBack puts back the marked data, if any, and the static pods. It then starts the kubelet.
func (h *Host) RollBack(kept, mark string) error {
	for _, dir := range h.kept() {
		if mark != "" && string(h.Files[dir+keptMark].Content) == mark {
			if len(h.under(memberDir)) > 0 {
				return h.failure([]string{"mv", dir}, 1, memberDir+" is still there")
			}
			h.Rename(dir, memberDir)
			h.w.abandon(mark)
			break
		}
	}
	for _, c := range controlPlaneComponents {
		h.Rename(kept+"/"+c+".yaml", manifestsDir+c+".yaml")
	}
	return h.start([]string{"systemctl", "start", "kubelet"}, "kubelet.service")
}

// SwapData moves the unpacked data into place.
func (h *Host) SwapData(token string) error {
	if len(h.under(memberDir)) > 0 {
		return h.failure([]string{"sh"}, 1, memberDir+" is still there")
	}
	dir := etcdDir + "/restore-" + token
	if len(h.under(dir)) == 0 {
		return h.failure([]string{"mv", dir}, 1, "no such file")
	}
	h.Rename(dir+"/member", memberDir)
	return nil
}

// StartEtcdAlone stops any running etcd, writes its manifest and starts the kubelet.
func (h *Host) StartEtcdAlone(config string) []func() error {
	return []func() error{
		func() error { h.halt("kubelet.service"); return nil },
		func() error { return h.EtcdManifest(config) },
		func() error { h.etcdHas, h.orphans = "", false; return nil },
		func() error {
			delete(h.Files, "/var/lib/ha-install/owed/hold-kubelet")
			h.w.etcd.space.quota = h.quotaIn(config)
			if _, ok := h.Files["/var/lib/kubelet/config.yaml"]; !ok {
				return h.KubeletStart(config)
			}
			return h.start([]string{"systemctl", "start", "kubelet"}, "kubelet.service")
		},
	}
}

// Place brings static pods back under a kubelet that runs.
func (h *Host) Place(config, kept string, names []string) []func() error {
	var acts []func() error
	for _, name := range names {
		acts = append(acts, func() error {
			at := manifestsDir + "kube-" + name + ".yaml"
			if _, ok := h.Files[at]; ok {
				return nil
			}
			h.Rename(kept+"/kube-"+name+".yaml", at)
			if _, ok := h.Files[at]; !ok {
				if err := h.writeManifests(config, "kube-"+name); err != nil {
					return err
				}
			}
			if name == "apiserver" {
				h.apiEnded, h.apiRuns = false, imageTag(h.Files[at].Content)
				h.fillCaches()
			} else if h.w.API.Peek("leases", "kube-system", "kube-"+name) == nil { // the lease had no holder
				h.lead("kube-" + name)
			}
			h.register()
			return nil
		})
	}
	return acts
}

// adopt switches the world to the restored cluster when its first member starts.
func (h *Host) adopt() {
	mark, ok := h.Files[memberDir+restoreMark]
	token := string(mark.Content)
	if !ok || h.etcdHas != h.data() || token == h.w.etcd.abandoned || h.w.etcd.replaced(token) {
		return
	}
	defer h.vote()
	label := string(h.Files[memberDir+labelMark].Content)
	if token == h.w.etcd.token {
		if label != h.w.etcd.snapshot {
			h.w.accuse("%s starts from another snapshot than the other members", h.name)
		}
		return
	}
	for _, other := range h.w.sorted() {
		if other != h && other.etcdProcess() {
			h.w.accuse("%s starts a new cluster while the etcd of %s runs with data of the old one", h.name, other.name)
		}
	}
	cluster, bump, _ := strings.Cut(string(h.Files[memberDir+initialInMark].Content), " ")
	e := etcdState{unpacked: h.w.etcd.unpacked, made: map[uint64]string{}, next: h.w.etcd.next, term: h.w.etcd.term, revision: h.w.etcd.revision, leases: h.w.etcd.leases, token: token, bump: bump}
	for part := range strings.SplitSeq(cluster, ",") {
		name, url, _ := strings.Cut(part, "=")
		e.members = append(e.members, &member{id: idOf(token, name), name: name, peerURL: url})
	}
	e.space = h.w.etcd.space.restored(e.members)
	e.before = &formerCluster{h.w.etcd.clone(), h.w.API.Clone()}
	h.w.etcd = e
	h.w.load(label)
	if h.w.Stored != nil {
		h.w.API = h.w.Stored.Clone()
		control(h.w.API)
	}
}

// vote records a violation if a member starts with data other than it voted with. Raft forbids
// forgetting a vote.
func (h *Host) vote() {
	m, with := h.listed(), string(h.Files[memberDir+madeMark].Content)
	if m == nil || h.data() != fmt.Sprint(m.id) || with == "" {
		return
	}
	if before := h.w.etcd.made[m.id]; before != "" && before != with {
		h.w.accuse("%s starts under its old ID with data that were made of the snapshot once more", h.name)
	}
	h.w.etcd.made[m.id] = with
}

// Foreign returns the hosts that run an etcd outside the current cluster.
func (w *World) Foreign() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []string
	for _, h := range w.sorted() {
		m := h.listed()
		if h.etcdProcess() && (h.etcdHas != h.data() || m == nil || h.data() != fmt.Sprint(m.id)) {
			all = append(all, h.name)
		}
	}
	return all
}

// LoseData deletes a host's etcd data, as a broken disk does. etcd then crash-loops and leaves
// an empty database.
func (w *World) LoseData(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[name]
	for _, p := range h.under(memberDir) {
		delete(h.Files, p)
	}
	h.etcdHas = ""
	if h.active("kubelet.service") {
		h.Put(emptyDB, 0o600, "")
	}
	w.acceptLosses()
}

// EndEtcd kills the host's etcd.
func (h *Host) EndEtcd() { h.etcdHas = "" }

// EndAPI kills the host's API server.
func (h *Host) EndAPI() { h.apiEnded = true }

// EtcdState reports whether an etcd runs on the host, and with which data.
func (h *Host) EtcdState() string {
	switch {
	case !h.etcdProcess():
		return "none runs"
	case h.etcdHas != h.data():
		return "runs with other data"
	}
	return "runs with what is there"
}

// RunStrayEtcd runs a stray etcd of an earlier cluster on the host, without a kubelet.
func (h *Host) RunStrayEtcd() { h.etcdHas, h.orphans = "stray", true }

// Restored returns the token and revision bump of the restore that created the cluster.
func (w *World) Restored() (token, bump string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.etcd.token, w.etcd.bump
}
