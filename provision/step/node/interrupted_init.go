package node

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// checkInitSettingsUnchanged rejects immutable settings that differ from those of an
// interrupted kubeadm init. By then etcd exists and may hold objects.
//
// An operator may interrupt the first apply, correct an address in the inventory, and
// apply again. kubeadm would then reuse the files that it generated for the old settings.
func checkInitSettingsUnchanged(ctx context.Context, k *Kit) error {
	if k.Established || !k.InitStarted || k.StartsFromBackup() {
		return nil
	}
	previous, err := system.ReadOptional(ctx, k.On(k.First.Name), kubehost.InitConfig)
	if previous == nil {
		return err
	}
	wanted, err := k.Documents(ctx, k.First, kubeadm.Init{})
	if err != nil {
		return err
	}
	var differ []string
	for kind, fields := range map[string][]immutableField{
		"ClusterConfiguration": ImmutableFields,
		"InitConfiguration":    {{"localAPIEndpoint.advertiseAddress", "the address of " + k.First.Name}},
	} {
		of, err := DifferentSettings(documentOf(previous, kind), documentOf(wanted, kind), fields)
		if err != nil {
			return failure.OnHost(k.First.Name, err)
		}
		differ = append(differ, of...)
	}
	if len(differ) == 0 {
		return nil
	}
	slices.Sort(differ)
	return &failure.ConflictError{
		What: "an interrupted run initialised the cluster on " + k.First.Name + " with other settings",
		Why:  strings.Join(differ, "\n     "),
		Run:  "set these fields back; or ha-install reset INVENTORY, then apply again, which recreates the cluster",
	}
}

// documentOf returns the YAML document of the given kind, or nil.
func documentOf(documents []byte, kind string) []byte {
	for document := range bytes.SplitSeq(documents, []byte("---\n")) {
		if bytes.Contains(document, []byte("kind: "+kind+"\n")) {
			return document
		}
	}
	return nil
}
