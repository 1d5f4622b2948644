// Package agreement compares what all masters must have in common. The majority of the voters decides which
// master is the odd one, and never the inventory's order.
package agreement

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// Values are what one master has, by the name of the item. An item that it lacks is not compared.
type Values map[string]string

// Odd is a master that differs from the majority. If no value has a majority, Master is "".
type Odd struct {
	Master string
	Items  []string
	Others []string // the majority, or else all that were compared
}

func (o Odd) String() string {
	items, others := strings.Join(o.Items, ", "), strings.Join(o.Others, ", ")
	if o.Master == "" {
		return others + " differ in " + items + ", and none has a majority"
	}
	return o.Master + " differs from " + others + " in " + items
}

// Compare takes the values by master. voters includes those that did not answer.
func Compare(masters map[string]Values, voters int) (all []Odd) {
	holders := map[string]map[string][]string{} // by item and value
	for _, name := range slices.Sorted(maps.Keys(masters)) {
		for item, value := range masters[name] {
			if holders[item] == nil {
				holders[item] = map[string][]string{}
			}
			holders[item][value] = append(holders[item][value], name)
		}
	}
	add := func(master, item string, others []string) {
		i := slices.IndexFunc(all, func(o Odd) bool { return o.Master == master })
		if i < 0 {
			i, all = len(all), append(all, Odd{Master: master, Others: others})
		}
		all[i].Items = append(all[i].Items, item)
	}
	for _, item := range slices.Sorted(maps.Keys(holders)) {
		groups := slices.Collect(maps.Values(holders[item]))
		compared := slices.Sorted(slices.Values(slices.Concat(groups...)))
		most := slices.MaxFunc(groups, func(a, b []string) int { return len(a) - len(b) })
		if len(groups) > 1 && 2*len(most) <= max(voters, len(compared)) {
			add("", item, compared)
			continue
		}
		for _, name := range compared {
			if !slices.Contains(most, name) {
				add(name, item, most)
			}
		}
	}
	return all
}

// EncryptionFile is the path of the EncryptionConfiguration, or "" if an adopted cluster has none.
func EncryptionFile(c *inventory.Cluster) string {
	if carried := templates.CarriedBy(c); carried != nil {
		return carried.Encryption
	}
	return templates.EncryptionConfigPath
}

// Files are the paths of the CAs and keys that all masters share.
func Files(c *inventory.Cluster) (paths []string) {
	for _, name := range pki.Names {
		paths = append(paths, path.Join(templates.PKIDir, name))
	}
	if file := EncryptionFile(c); file != "" {
		paths = append(paths, file)
	}
	return paths
}

// Sums picks the files from a master's description of its paths. Other checks name a missing or empty one.
func Sums(files []string, seen map[string]host.FileInfo) Values {
	sums := Values{}
	for _, file := range files {
		if info := seen[file]; info.Size > 0 && info.Sum != "" {
			sums[file] = info.Sum
		}
	}
	return sums
}

// Settled drops the files of a master that unfinished work may have changed on some masters only.
func Settled(master string, sums Values, found gatekeeper.Found) Values {
	changesAll := []gatekeeper.State{gatekeeper.Restore, gatekeeper.Reset, gatekeeper.CARotation, gatekeeper.CAFinish}
	if slices.ContainsFunc(changesAll, found.Has) || slices.Contains(found.MissedRotation, master) || slices.Contains(found.Bare, master) {
		return nil
	}
	sums = maps.Clone(sums)
	maps.DeleteFunc(sums, func(file, _ string) bool {
		if file == keyring.SigningPath || file == keyring.PublicPath {
			return found.Has(gatekeeper.TokenKey)
		}
		return IsEncryption(file) && found.Has(gatekeeper.SecretsKey)
	})
	return sums
}

// IsEncryption reports whether one of Files is the EncryptionConfiguration.
func IsEncryption(file string) bool {
	return !slices.Contains(pki.Names, strings.TrimPrefix(file, templates.PKIDir+"/"))
}

// Rejoin gives a master the files of the others. Its own are moved aside and not wiped, since no other master has them.
func Rejoin(master string, voters int) advice.Command {
	if voters <= 3 { // for a moment, etcd can lose no further member
		return advice.New("ha-install remove --force INVENTORY %s --keep-secrets && ha-install apply INVENTORY", master)
	}
	return advice.New("ha-install remove INVENTORY %s --keep-secrets && ha-install apply INVENTORY", master)
}

// Refusal names the first master whose shared files a majority contradicts. It is nil if there is none, or if
// too few masters answer to tell.
func Refusal(ctx context.Context, s *session.Session) *failure.ConflictError {
	masters, files := s.Cluster.ControlPlanes(), Files(s.Cluster)
	read := func(ctx context.Context, ih inventory.Host, h host.Host) (Values, error) {
		seen, err := h.Stat(ctx, files...)
		return Settled(ih.Name, Sums(files, seen), s.Admission().Found), err
	}
	sums, _ := session.Gather(ctx, s, s.Connected(masters), read) // a master that does not answer has no vote
	joined := slices.DeleteFunc(inventory.HostNames(masters), func(name string) bool { return slices.Contains(s.Admission().Found.Bare, name) })
	voters := len(joined)
	for _, odd := range Compare(sums, voters) {
		if odd.Master == "" {
			continue
		}
		run := Rejoin(odd.Master, voters).String() + "; if that is refused, put the files of " + odd.Others[0] + " there by hand"
		if slices.ContainsFunc(odd.Items, IsEncryption) { // some Secrets may need its key
			run = "ha-install status INVENTORY, which says how to repair it"
		}
		return &failure.ConflictError{What: odd.String(), Why: "all masters must share these files, and ha-install overwrites none", Run: run}
	}
	return nil
}
