package advise

import (
	"net"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/check/agreement"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// unreadableObjects gets a line of etcdctl's JSON for each object that was deleted.
const unreadableObjects = layout.StateDir + "/unreadable-objects.json"

// deleteFromEtcd needs no API server. Its arguments are etcd's URL, and the keys.
const deleteFromEtcd = "(umask 077; cd " + kubehost.PKIDir + "/etcd; export ETCDCTL_ENDPOINTS=%s ETCDCTL_CACERT=ca.crt " +
	"ETCDCTL_CERT=healthcheck-client.crt ETCDCTL_KEY=healthcheck-client.key; for key in %s ; " +
	`do etcdctl get -w json "$key" >>` + unreadableObjects + ` && etcdctl del "$key" || exit; done)`

func (c *diagnosis) host(name string) facts.Host {
	return c.st.Hosts[slices.IndexFunc(c.st.Hosts, func(h facts.Host) bool { return h.Name == name })]
}

// storageCauses advise to delete an object only if no master has a key for it.
func (c *diagnosis) storageCauses() (all []facts.Cause) {
	for _, u := range c.verdict.Unreadable {
		first := c.host(u.Masters[0])
		cause := facts.Cause{Kind: "stored-unreadable", Host: first.Name, Component: string(diagnose.APIServer), Text: u.String()}
		if !u.Stuck {
			cause.LastWords = u.Why
		}
		listKeys := advice.New("grep name: %s", first.Keys.File)
		restart := advice.Say(" Then restart the API servers: ").Run(advice.Reboot(u.Masters...))
		switch {
		case u.Resource == "secrets" && (c.st.Found.Has(gatekeeper.SecretsKey) || len(c.st.Running) > 0):
			continue // the rotation gives every master all keys
		case len(u.Cured) == len(u.Masters):
			cause = cause.FixedBy(advice.Reboot(u.Masters...))
		case u.NeedsPlugin:
			cause = cause.ShownBy(diagnose.APIServer.LogCommand(), "Repair its KMS plugin. The objects may be whole.").OnHost()
		case len(u.Keys) == 0 && u.Stuck:
			cause = cause.ShownBy(facts.Status, "An API server retries for half a minute, and then names the object that it cannot read.")
		case len(u.Keys) == 0:
			cause = cause.ShownBy(diagnose.APIServer.LogCommand(), "It does not name the object. Find that with etcdctl, and delete it.").OnHost()
		case len(u.Readers) > len(u.Masters) && c.hasOddKeys(u.Masters):
			continue // the odd file is the cause
		case len(u.Readers) > 0:
			note := advice.Say("Add the keys that " + strings.Join(u.Readers, ", ") + " has to that file on all masters.")
			cause = cause.Running(listKeys).Advising(note.Then(restart)).OnHost()
		case u.Why == "" || u.Many && u.Resource == "secrets":
			note := advice.Say("Put the missing key back into that file on all masters. Backups have it, and maybe " + keyring.RetiredPath + ".")
			cause = cause.Running(listKeys).Advising(note.Then(restart)).OnHost()
		default:
			url := "https://" + net.JoinHostPort(first.Address, "2379")
			cause = cause.FixedBy(advice.New(deleteFromEtcd, append([]string{url}, u.Keys...)...)).OnHost().
				Noting("This deletes it from etcd, and keeps a copy in " + unreadableObjects + ". " +
					"If you still have its key, add that to the encryption file of all masters instead.")
		}
		all = append(all, cause)
	}
	return all
}

func (c *diagnosis) hasOddKeys(masters []string) bool {
	return slices.ContainsFunc(c.verdict.Odd.Files, func(odd agreement.Odd) bool {
		return slices.Contains(masters, odd.Master) && slices.ContainsFunc(odd.Items, agreement.IsEncryption)
	})
}

// oddFileCauses come early, because apply and most other verbs refuse while the masters' keys differ.
func (c *diagnosis) oddFileCauses() (all []facts.Cause) {
	for _, odd := range c.verdict.Odd.Files {
		cause := facts.Cause{Kind: "master-differs", Host: odd.Master, Text: odd.String()}
		soleReader := slices.ContainsFunc(c.verdict.Unreadable, func(u judge.Unreadable) bool { return slices.Contains(u.Readers, odd.Master) })
		switch {
		case soleReader && slices.ContainsFunc(odd.Items, agreement.IsEncryption): // its key must not leave the cluster
		case odd.Master == "" || !c.st.Quorum.State.HasQuorum():
			cause.Host = odd.Others[0]
			all = append(all, cause.ShownBy(advice.New("ls -l %s", odd.Items...), "Give all masters the files that the cluster was made with.").
				OnHost().Uncertain())
		default:
			all = append(all, cause.FixedBy(agreement.Rejoin(odd.Master, c.st.Quorum.Voters)).
				Noting("This moves its files aside, and joins it again with those of the others. Restart the pods that still get 401 afterwards."))
		}
	}
	return all
}

// oddProcessCauses need a cluster that is healthy otherwise.
func (c *diagnosis) oddProcessCauses() (all []facts.Cause) {
	manifest := drift.ManifestOf(string(diagnose.APIServer))
	edited := slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool {
		return slices.ContainsFunc(h.Edits, func(e drift.Finding) bool { return e.Where == manifest })
	})
	upgrade := advice.New("ha-install upgrade INVENTORY")
	if edited {
		upgrade = advice.New("ha-install upgrade --accept-config INVENTORY")
	}
	for _, odd := range c.verdict.Odd.Flags {
		all = append(all, facts.Cause{Kind: "master-differs", Host: odd.Master, Component: string(diagnose.APIServer), Text: odd.String()}.
			FixedBy(upgrade).Noting("This writes the manifests again from the inventory. If you want that setting, put it into the inventory first."))
	}
	for _, odd := range c.verdict.Odd.Loaded {
		stale := []string{odd.Master}
		if odd.Master == "" {
			stale = odd.Others
		}
		all = append(all, facts.Cause{Kind: "master-differs", Host: odd.Master, Component: string(diagnose.APIServer), Text: odd.String()}.
			FixedBy(advice.Reboot(stale...)).Noting("The masters' files agree, so a restart is enough."))
	}
	return all
}

// foreignCause is for masters whose etcd serves other data than the majority's.
func foreignCause(masters []string) facts.Cause {
	text := strings.Join(masters, ", ") + ": its etcd serves a cluster of its own, as after a restore by hand, so its clients get other data"
	return facts.Cause{Kind: "member-foreign", Host: masters[0], Component: "etcd", Text: text}.FixedBy(advice.Replace(masters...)).
		Noting("This first stops its API server. It keeps that data on the disk. To take the whole cluster back to a backup, use restore.")
}

// foreignMasters is empty if the majority is an old cluster, which a recovery has replaced.
func (c *diagnosis) foreignMasters() []string {
	replaced := func(h facts.Host) bool {
		return h.Files.Note != nil && h.Files.Note.Done && h.Files.Note.After != c.st.Quorum.ClusterID
	}
	if slices.ContainsFunc(c.st.Hosts, replaced) {
		return nil
	}
	return c.st.Quorum.Outvoted()
}
