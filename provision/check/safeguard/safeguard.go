// Package safeguard refuses an inventory that would take encryption at rest, the audit log or admission
// control from a running cluster. It compares the inventory with the API servers' manifests, not with
// kubeadm-config: an interrupted upgrade or a manual edit makes the two differ.
package safeguard

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/pelletier/go-toml/v2"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// BeforeUpgrade returns a *failure.ConflictError if the API servers would lose a safeguard when they
// restart with the inventory's settings.
func BeforeUpgrade(ctx context.Context, s *session.Session) error {
	wanted, running, err := survey(ctx, s)
	if err != nil {
		return err
	}
	return refusal(s.Cluster, losses(wanted, running))
}

// BeforeApply is BeforeUpgrade for a run that joins hosts and configures containerd.
func BeforeApply(ctx context.Context, s *session.Session) error {
	wanted, running, err := survey(ctx, s)
	if err != nil {
		return err
	}
	found := losses(wanted, running)
	if len(running) < len(s.Connected(s.Cluster.ControlPlanes())) {
		found = append(found, encryptsAlone(wanted, running)...)
	}
	if err := refusal(s.Cluster, found); err != nil {
		return err
	}
	return keepsContainerd(ctx, s)
}

// BeforeRestore is BeforeUpgrade for a backup's cluster on new hosts. stored is the
// ClusterConfiguration in the backup.
func BeforeRestore(c *inventory.Cluster, stored []byte) error {
	wanted, err := wantedBy(c)
	if err != nil {
		return err
	}
	then, err := fromConfiguration(stored)
	if err != nil {
		return fmt.Errorf("ConfigMap %s of the backup: %w", layout.KubeadmConfigMap, err)
	}
	return refusal(c, losses(wanted, []master{{name: "the backup's cluster", apiServer: then}}))
}

// master is the API server of one control plane node.
type master struct {
	name string
	apiServer
	// keysLost says why the wanted encryption file cannot replace the one in use, or is "".
	keysLost string
}

// survey returns the API server that the inventory describes, and those that the masters have.
func survey(ctx context.Context, s *session.Session) (wanted wish, running []master, err error) {
	if wanted, err = wantedBy(s.Cluster); err != nil {
		return wanted, nil, err
	}
	var mu sync.Mutex
	err = s.Each(ctx, s.Connected(s.Cluster.ControlPlanes()), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		manifest, err := system.ReadOptional(ctx, h, layout.APIServerManifest)
		if manifest == nil {
			return err
		}
		m := master{name: ih.Name}
		if m.apiServer, err = fromManifest(manifest); err != nil {
			return nil // no API server runs from it, and an upgrade may replace it
		}
		m.keysLost, err = compareEncryptionFiles(ctx, h, m.apiServer, wanted.apiServer)
		mu.Lock()
		defer mu.Unlock()
		running = append(running, m)
		return err
	})
	slices.SortFunc(running, func(a, b master) int { return strings.Compare(a.name, b.name) })
	return wanted, running, err
}

// refusal reports all losses in one error, or returns nil.
func refusal(c *inventory.Cluster, found []loss) error {
	if len(found) == 0 {
		return nil
	}
	var what, why, run []string
	for _, l := range found {
		what, why, run = appendNew(what, l.what), appendNew(why, l.why+" ("+strings.Join(l.hosts, ", ")+")"), appendNew(run, l.run)
	}
	e := &failure.ConflictError{
		What: "the inventory would break " + strings.Join(what, ", "),
		Why:  strings.Join(why, "\n     "),
		Run:  strings.Join(run, ";\n     "),
	}
	if section := kubeadm.EmptyAPIServerFlags(c); section != "" {
		e.Why = place(c, section) + " is empty, which removes all extra flags of the API server\n     " + e.Why
		if !c.IsAdopted() { // its flags were in the section
			e.Run = "delete the line of the empty section, or put an item back into it"
		}
	}
	return e
}

func appendNew(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// place names a field, with its file and line if the inventory was read from one.
func place(c *inventory.Cluster, path string) string {
	if at := c.Issue(path, "", ""); at.Line > 0 {
		return fmt.Sprintf("%s:%d: %s", at.File, at.Line, path)
	}
	return path
}

// keepsContainerd refuses an empty section of spec.containerd that would remove the installer's settings
// from a node. A node that was set up with the empty section has nothing to lose.
func keepsContainerd(ctx context.Context, s *session.Session) error {
	emptied := templates.EmptiedContainerdTables(s.Cluster)
	if len(emptied) == 0 {
		return nil
	}
	texts, err := session.Gather(ctx, s, s.Connected(s.Cluster.Nodes()), func(ctx context.Context, _ inventory.Host, h host.Host) ([]byte, error) {
		return system.ReadOptional(ctx, h, templates.ContainerdConfigPath)
	})
	var lost []string
	for _, text := range texts {
		for _, path := range tablesOfOurs(text, emptied) {
			lost = appendNew(lost, place(s.Cluster, path)+" is empty")
		}
	}
	if err != nil || len(lost) == 0 {
		return err
	}
	slices.Sort(lost)
	return &failure.ConflictError{
		What: "the inventory would remove the installer's own containerd settings from running nodes",
		Why:  strings.Join(lost, "\n     ") + "\n     pods depend on these settings: the cgroup driver, the pause image and the registries",
		Run:  "delete the line of the empty section, or put an item back into it",
	}
}

// tablesOfOurs returns the inventory paths of those tables that a configuration of ours has.
func tablesOfOurs(text []byte, tables [][]string) (paths []string) {
	var config map[string]any
	if toml.Unmarshal(text, &config) != nil || config["version"] != int64(3) {
		return nil // the installer did not write it
	}
	for _, table := range tables {
		if !fields.Has(config, table) {
			continue
		}
		path := "spec.containerd"
		for _, key := range table {
			path = strictyaml.Child(path, key)
		}
		paths = append(paths, path)
	}
	return paths
}
