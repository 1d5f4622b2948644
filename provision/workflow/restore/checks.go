package restore

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/step/etcddata"
)

// checkRestorable rejects a restore that could not finish, before anything stops. It joins
// one *ConflictError per problem.
func checkRestorable(c *inventory.Cluster, source etcddata.Source, seen map[string]state.Master, token string) error {
	var all []error
	refuse := func(what, why, run string) { all = append(all, &failure.ConflictError{What: what, Why: why, Run: run}) }
	for _, ih := range c.ControlPlanes() {
		m := seen[ih.Name]
		switch {
		case m.Marker.Cluster != c.Metadata.Name || m.Marker.CASHA256 == "":
			refuse(fmt.Sprintf("%s is not a master of cluster %s", ih.Name, c.Metadata.Name), "it has no ownership marker of the cluster; a restore rebuilds etcd but does not install masters",
				"ha-install status INVENTORY, which shows where the cluster is; a bare master joins with ha-install apply INVENTORY once the others are restored (ha-install recover INVENTORY works without it)")
			continue
		case source.Manifest.CASHA256 != "" && !hadCA(seen, m.Marker, source.Manifest.CASHA256):
			refuse(fmt.Sprintf("the backup is not from the cluster that %s belongs to", ih.Name), fmt.Sprintf("its CA set is %.12s, the host's is %.12s", source.Manifest.CASHA256, m.Marker.CASHA256),
				"ha-install backup list INVENTORY, and choose a backup of this cluster")
		case m.MissingFile != "":
			refuse(fmt.Sprintf("%s is incomplete: it has no %s", ih.Name, m.MissingFile), "etcd and the API server could not be started there after they were stopped elsewhere",
				"copy the file from another master or from the backup's keys, or remove the host with ha-install recover INVENTORY")
		}
		all = append(all, checkRunningVersion(c, ih.Name, seen))
		all = append(all, checkBackupVersions(ih.Name, source, m)...)
		all = append(all, checkRestoreSpace(ih.Name, source, m, token)...)
	}
	return phase.Join(all...)
}

// checkRunningVersion passes a master whose upgrade has got as far as its API server.
func checkRunningVersion(c *inventory.Cluster, name string, seen map[string]state.Master) error {
	const api = "kube-apiserver"
	wanted, tags := c.Spec.Kubernetes.Version, seen[name].Tags
	for _, component := range slices.Sorted(maps.Keys(tags)) {
		if component == "etcd" || tags[component] == wanted || tags[api] == wanted {
			continue
		}
		run := "set spec.kubernetes.version to " + tags[component] + ", the running version; upgrade before or after the restore"
		upgraded := slices.ContainsFunc(c.ControlPlanes(), func(ih inventory.Host) bool { return seen[ih.Name].Tags[api] == wanted })
		if upgraded && readsDataOf(wanted, tags[component]) {
			run = "ha-install upgrade INVENTORY, which gives all masters one version. Without quorum, power off " + name + " instead, and recover without it"
		}
		return &failure.ConflictError{
			What: fmt.Sprintf("%s runs %s %s, the inventory wants %s", name, component, tags[component], wanted),
			Why:  "a restore writes manifests of the inventory's version", Run: run,
		}
	}
	return nil
}

// checkBackupVersions checks that a master's etcdutl, etcd and API server can read the backup.
func checkBackupVersions(name string, source etcddata.Source, m state.Master) []error {
	var all []error
	refuse := func(what, why, run string) { all = append(all, &failure.ConflictError{What: what, Why: why, Run: run}) }
	tool, err := release.ParseEtcd(m.Etcdutl)
	if err != nil {
		refuse(name+" has no etcdutl", "etcdutl builds the new member's data from the snapshot; the bundle includes it, but preinstalled software may not",
			"install etcdutl in the host's PATH, in the etcd version that the cluster runs")
		return all
	}
	if tag := m.Tags["etcd"]; tag != "" {
		// A mirror may use its own tags, which reveal no version.
		if runs, err := release.ParseEtcd(tag); err == nil && (runs.Major != tool.Major || runs.Minor != tool.Minor) {
			refuse(fmt.Sprintf("%s has etcdutl %s and runs etcd %s", name, m.Etcdutl, tag), "one minor version of etcd may not read the data of another",
				"install the etcdutl that matches the running etcd")
		}
	}
	then, err := release.ParseEtcd(source.Manifest.EtcdVersion)
	if err != nil || then.Major != tool.Major || tool.Minor < then.Minor || tool.Minor > then.Minor+1 {
		refuse(fmt.Sprintf("the backup is from etcd %s, %s has %s", source.Manifest.EtcdVersion, name, m.Etcdutl), "etcd reads only data from its own minor version and the previous one",
			"use a backup from a closer version, or install the backup's version")
	}
	if tag := m.Tags["kube-apiserver"]; tag != "" && source.Manifest.KubernetesVersion != "" {
		if !readsDataOf(tag, source.Manifest.KubernetesVersion) {
			refuse(fmt.Sprintf("the backup is from Kubernetes %s, %s runs %s", source.Manifest.KubernetesVersion, name, tag), whyUnreadable,
				"use a backup from a closer version, or install the backup's version")
		}
	}
	return all
}

// readsDataOf reports whether an API server of version reader can read what version writer
// stored. It is false if either version is invalid.
func readsDataOf(reader, writer string) bool {
	is, err1 := release.Parse(reader)
	was, err2 := release.Parse(writer)
	most := 1
	if was.Minor >= firstMinorReadTwoAhead && is.Minor <= inventory.NewestTestedMinor() {
		most = 2
	}
	return err1 == nil && err2 == nil && is.Major == was.Major && is.Minor >= was.Minor && is.Minor <= was.Minor+most
}

// firstMinorReadTwoAhead is the oldest minor whose backups may skip a minor. Upstream tests
// only the next one, so this holds only for readers that our own suite ran with. Objects
// of alpha APIs may be unreadable after any change of minor.
const firstMinorReadTwoAhead = 35

const whyUnreadable = "an API server reads data from its own minor version and the previous one; skipping a minor is allowed only between tested versions"

// checkRestoreSpace checks that a master has free space for the snapshot, unless it is unpacked.
func checkRestoreSpace(name string, source etcddata.Source, m state.Master, token string) []error {
	if m.Token == token || m.Unpacked == token {
		return nil
	}
	need, forFile := diskspace.ForRestore(source.Size), diskspace.ForCopy(source.Size)
	if source.LiesOn(name) || m.Pushed && m.Note.SHA256 == source.Sum { // the file takes no more space
		need, forFile = diskspace.ForCopy(source.Size), 0
	}
	if m.EtcdFree < need || m.StateFree < forFile {
		return []error{&failure.ConflictError{
			What: name + " has too little free space for the snapshot",
			Why:  fmt.Sprintf("%s are free for etcd's data and %s under %s; %s are needed, because the current data is kept", units.Bytes(m.EtcdFree), units.Bytes(m.StateFree), layout.StateDir, units.Bytes(need)),
			Run:  "free up space on " + name + "; earlier restores kept their old data in " + layout.EtcdMemberDir + ".ha-install-*",
		}}
	}
	return nil
}

// hadCA reports whether a master's cluster has or had a CA set. Any master that has or had the same set
// may know of the rotation.
func hadCA(seen map[string]state.Master, m state.Marker, fingerprint string) bool {
	for _, other := range seen {
		if sets := other.Marker.CAs(); slices.Contains(sets, m.CASHA256) && slices.Contains(sets, fingerprint) {
			return true
		}
	}
	return false
}
