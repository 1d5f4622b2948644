package drift

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// Finding is what one manifest, file or ConfigMap has beyond the inventory.
type Finding struct {
	Where string
	// Keep are the lines that would keep it, below the inventory's Field.
	Field string
	Keep  map[string]any
	Rest  []string // the differences that no such line can keep
}

// String is one line. Its JSON can be pasted into YAML.
func (f Finding) String() string {
	text := f.Where + " has settings that the inventory lacks"
	if len(f.Rest) > 0 {
		text += " (" + diagnose.Printable(strings.Join(f.Rest, ", ")) + ")"
	}
	if len(f.Keep) > 0 {
		lines, _ := json.Marshal(f.Keep) // it was decoded from YAML
		text += "; to keep them, add to " + f.Field + ": " + string(lines)
	}
	return text
}

// withheld stands for a value that may be secret.
const withheld = "COPY-FROM-THE-HOST"

var (
	secretName  = regexp.MustCompile(`(?i)(token|password|secret|key|header)$`)
	secretValue = regexp.MustCompile(`://[^/]*@`)
)

func withoutSecrets(args []inventory.Arg) []inventory.Arg {
	args = slices.Clone(args)
	for i, arg := range args {
		if secretName.MatchString(arg.Name) && !path.IsAbs(arg.Value) || secretValue.MatchString(arg.Value) {
			args[i].Value = withheld
		}
	}
	return args
}

// KubeletFlags finds the flags that a master's kubelet has from somebody else. A worker keeps those.
func KubeletFlags(ctx context.Context, h host.Reader, ih inventory.Host) ([]Finding, error) {
	flags, err := kubeletflags.Read(ctx, h, ih)
	if err != nil || len(flags.OfOthers()) == 0 {
		return nil, err
	}
	return []Finding{{Where: kubeletflags.File, Field: "the host", Keep: map[string]any{"kubeletArgs": withoutSecrets(flags.OfOthers())}}}, nil
}

// Configs compares configurations of the kubelet and kube-proxy with an inventory. Most nodes have the same one.
type Configs struct {
	Cluster *inventory.Cluster
	known   sync.Map // by content
}

// Beyond finds the fields that the inventory does not set, and that an upgrade would change. Nothing on a worker
// tells an edit from a field that the inventory has dropped. A configuration that does not parse has none.
func (c *Configs) Beyond(where, group string, content []byte) []Finding {
	if len(content) == 0 {
		return nil
	}
	field, own := "spec.kubeadm.kubeletConfiguration", c.Cluster.Spec.Kubeadm.KubeletConfiguration
	if group == kubeadm.KubeProxyGroup {
		field, own = "spec.kubeadm.kubeProxyConfiguration", c.Cluster.Spec.Kubeadm.KubeProxyConfiguration
	}
	compare, _ := c.known.LoadOrStore(string(content), sync.OnceValue(func() map[string]any {
		lacking, _ := kubeadm.Lacking(c.Cluster, group, content)
		dropSet(lacking, own)
		for key := range lacking {
			if secretName.MatchString(key) {
				lacking[key] = withheld
			}
		}
		return lacking
	}))
	if lacking := compare.(func() map[string]any)(); len(lacking) > 0 {
		return []Finding{{Where: where, Field: field, Keep: lacking}}
	}
	return nil
}

// dropSet deletes from fields what own sets, to any value.
func dropSet(fields, own map[string]any) {
	for key, value := range own {
		inner, _ := fields[key].(map[string]any)
		ownInner, _ := value.(map[string]any)
		if dropSet(inner, ownInner); len(inner) == 0 {
			delete(fields, key)
		}
	}
}

// OnNode returns all that an upgrade of a node would undo.
func (c *Configs) OnNode(ctx context.Context, h host.Reader, ih inventory.Host) ([]Finding, error) {
	config, err := h.ReadFile(ctx, kubehost.KubeletConfig)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	all := c.Beyond(kubehost.KubeletConfig, kubeadm.KubeletGroup, config)
	if err != nil || ih.Role != inventory.RoleControlPlane {
		return all, err
	}
	flags, err := KubeletFlags(ctx, h, ih)
	manifests, failed := Manifests(ctx, h, c.Cluster, ih, false)
	files, unread := MasterFiles(ctx, h, nil)
	return slices.Concat(all, flags, manifests, files), cmp.Or(err, failed, unread)
}

// MasterFiles finds the files of spec.masterFiles that somebody has changed on a master, unless to what wanted has.
func MasterFiles(ctx context.Context, h host.Reader, wanted masterfiles.Index) (all []Finding, _ error) {
	paths, err := masterfiles.Edited(ctx, h, wanted)
	for _, file := range paths {
		all = append(all, Finding{Where: file, Rest: []string{"it was edited there"}})
	}
	return all, err
}

// NoteEdits notes the questions of OnNode.
func NoteEdits(q *look.Questions, ih inventory.Host) {
	if q.Files = append(q.Files, kubehost.KubeletConfig); ih.Role == inventory.RoleControlPlane {
		q.Paths, q.Files = append(q.Paths, SignsOfEdits()...), append(q.Files, kubeletflags.File, masterfiles.IndexPath)
	}
}
