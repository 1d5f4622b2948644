package sim

import (
	"bytes"
	"slices"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/templates"
)

// inspectSecrets is inspectCA for a world whose hosts miss rotations while they are off. Outside a rotation, a master
// may get a file of the CA set only as another master has it. A new cluster may begin with any.
func (w *World) inspectSecrets(act string) {
	for _, h := range w.hosts {
		if h.Files[pkiDir+"/ca.key"].Content == nil { // a worker has only the CA's certificate
			h.secrets = nil
			continue
		}
		if h.secrets == nil {
			h.secrets = new([len(caFiles)]File)
		}
		for i, path := range caFiles {
			was, now := h.secrets[i], h.Files[path]
			if now.Content == nil || was.contentKey() == now.contentKey() {
				continue
			}
			h.secrets[i] = now
			if act != "" && !w.MayRotateCA && !bytes.Equal(was.Content, now.Content) && h.standsAlone(path, was.Content != nil) {
				w.accuse("%s: %s gets a %s that no other master has", act, h.name, path)
			}
		}
	}
}

// standsAlone reports whether a file of the host differs from that of all other masters with power, and from its own
// earlier one. It is false if the cluster had no such file.
func (h *Host) standsAlone(path string, hadAnother bool) bool {
	others := slices.DeleteFunc(h.w.sorted(), func(other *Host) bool {
		return other == h || other.off || other.owner() == nil || other.Files[path].Content == nil
	})
	same := func(other *Host) bool { return bytes.Equal(other.Files[path].Content, h.Files[path].Content) }
	record := h.Files["/var/lib/ha-install/owed/ca-rotation.json"].Content
	if finishBrings(record, path, h.Files[path].Content) {
		return false
	}
	rotates := record != nil // a repair brings the last master to its next stage
	return (len(others) > 0 || hadAnother && h.owner() != nil && !rotates) && !slices.ContainsFunc(others, same)
}

// finishBrings reports whether an interrupted --finish has recorded exactly this file. A repair then completes that step.
func finishBrings(record []byte, path string, content []byte) bool {
	r, err := pki.DecodeRotation(record)
	return err == nil && r.Finishing && slices.ContainsFunc(r.Next.Files(), func(f templates.File) bool {
		return f.Path == path && bytes.Equal(f.Content, content)
	})
}
