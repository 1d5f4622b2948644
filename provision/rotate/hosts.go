package rotate

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/rejoin"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/state"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates/timing"
)

// hostStep is a phase on one host.
type hostStep struct {
	done    func(context.Context, host.Host) (bool, error)
	do      func(context.Context, host.Host) error
	changes []phase.Change
}

func (r *rotation) on(ih inventory.Host, name string, step hostStep) phase.Phase {
	p := r.HostStep(name, ih, session.Step{Done: step.done, Do: step.do})
	p.Explain = phase.Explains(step.changes...)
	return p
}

// record stores the rotation on a master. All have it before anything depends on it.
func (r *rotation) record(ih inventory.Host) phase.Phase {
	return r.on(ih, "record", hostStep{
		done: func(ctx context.Context, h host.Host) (bool, error) {
			own, err := state.ReadRotation(ctx, h)
			return own != nil && own.Finishing == r.cas.Finishing && own.Next.Fingerprint() == r.cas.Next.Fingerprint(), err
		},
		do: func(ctx context.Context, h host.Host) error {
			content, err := r.cas.Encode()
			if err == nil {
				_, err = h.Upload(ctx, host.File{Path: layout.RotationFile, Mode: 0o600, Content: content})
			}
			return err
		},
		changes: []phase.Change{{Kind: phase.ChangeSecret, Name: layout.RotationFile, Text: "the new CAs, and how far their rotation is", Withheld: phase.WithheldSecret}},
	})
}

// keepOldFiles copies a master's keys and kubeconfigs before the first is replaced.
func (r *rotation) keepOldFiles(ih inventory.Host) phase.Phase {
	kept := node.KeptBeforeRotation(r.Facts[ih.Name].Marker.CASHA256)
	return r.on(ih, "keep", hostStep{
		done: func(ctx context.Context, h host.Host) (bool, error) {
			seen, err := h.Stat(ctx, kept)
			return len(seen) > 0, err
		},
		do: func(ctx context.Context, h host.Host) error {
			return system.RunAll(ctx, h, []string{"sh", "-c", controlplane.CopyDirScript, "sh", path.Dir(kubehost.PKIDir), kept})
		},
		changes: []phase.Change{{Kind: phase.ChangeFile, Name: kept, New: true, Withheld: phase.WithheldSecret, Text: "a copy of /etc/kubernetes of " + ih.Name}},
	})
}

func (r *rotation) installCAs(ih inventory.Host) phase.Phase {
	return rejoin.InstallCAs(r.Session, ih, r.cas.Next)
}

// mark writes the new set's fingerprint to a host's ownership marker.
func (r *rotation) mark(ih inventory.Host) phase.Phase {
	was := r.Facts[ih.Name].Marker
	marker := was.WithCA(r.cas.Next.Fingerprint())
	return r.on(ih, "enrol", hostStep{
		done: func(context.Context, host.Host) (bool, error) { return marker == was || was.Cluster == "", nil },
		do: func(ctx context.Context, h host.Host) error {
			content, err := json.Marshal(marker)
			if err == nil {
				_, err = h.Upload(ctx, host.File{Path: layout.MarkerFile, Mode: 0o644, Content: content})
			}
			return err
		},
		changes: []phase.Change{{Kind: phase.ChangeFile, Name: layout.MarkerFile, Text: "names the new CA set, and the former one"}},
	})
}

func (r *rotation) restartKubelet(ih inventory.Host) phase.Phase {
	files := r.files[ih.Name]
	var changes []phase.Change
	for _, f := range files {
		changes = append(changes, explainFile(f))
	}
	p := r.on(ih, "kubelet", hostStep{
		done: func(ctx context.Context, h host.Host) (bool, error) {
			owed, err := controlplane.RestartOwed(ctx, h)
			return len(files) == 0 && !owed, err
		},
		do: func(ctx context.Context, h host.Host) error {
			return controlplane.SwapFiles(ctx, h, ih, files, controlplane.RestartKubelet)
		},
		changes: append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet", Text: "pods keep running"}),
	})
	p.Gate, p.GateTimeout = []phase.Check{gate.KubeletHealthy(r.Session, ih), gate.NodeReady(r.Session, ih)}, timing.RestartTimeout
	return p
}

// dropKubeletBridge ends the old CA's part in what a kubelet serves. It follows the masters' restarts,
// because an API server that verifies kubelets loads its CA once.
func (r *rotation) dropKubeletBridge(ih inventory.Host) phase.Phase {
	due := func(ctx context.Context, h host.Host) (files []host.File, how controlplane.Restart, _ error) {
		how = controlplane.RestartNothing // the kubelet reloads kubelet.crt
		for _, f := range certs.FilesFor(false, true, false) {
			if f.Port == "" {
				continue
			}
			content, err := h.ReadFile(ctx, f.Path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, how, err
			}
			switch rest, had := r.cas.WithoutBridge(content); {
			case had && f.Path == certs.KubeletServer:
				files = append(files, fileIf(f.Path, 0o644, rest)...)
			case had:
				files, how = append(files, fileIf(f.Path, 0o600, rest)...), controlplane.RestartKubelet
			}
		}
		return files, how, nil
	}
	p := r.on(ih, "serving-certificate", hostStep{
		done: func(ctx context.Context, h host.Host) (bool, error) {
			files, _, err := due(ctx, h)
			return len(files) == 0, err
		},
		do: func(ctx context.Context, h host.Host) error {
			files, how, err := due(ctx, h)
			if err != nil {
				return err
			}
			return controlplane.SwapFiles(ctx, h, ih, files, how)
		},
		changes: []phase.Change{{Kind: phase.ChangeCertificate, Name: "the kubelet's serving certificate", Text: "the old CA no longer verifies it", Withheld: phase.WithheldSecret}},
	})
	p.Gate = []phase.Check{gate.KubeletHealthy(r.Session, ih)}
	return p
}

// tidy removes the record last: a run that finds none has nothing left to do.
func (r *rotation) tidy(ih inventory.Host) phase.Phase {
	return r.on(ih, "tidy", hostStep{
		done: func(context.Context, host.Host) (bool, error) { return false, nil },
		do: func(ctx context.Context, h host.Host) error {
			return system.RunAll(ctx, h, []string{"rm", "-f", BothCAsFile, layout.RotationFile})
		},
		changes: []phase.Change{{Kind: phase.ChangeClean, Name: BothCAsFile}, {Kind: phase.ChangeClean, Name: layout.RotationFile}},
	})
}
