package rotate

import (
	"context"
	"errors"
	"io/fs"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates/timing"
)

// record stores the rotation on a master. All have it before anything depends on it.
func (r *rotation) record(ih inventory.Host) phase.Phase {
	h := r.On(ih.Name)
	return phase.Phase{
		Name: "record", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			own, err := state.RotationRecord.Read(ctx, h)
			return own != nil && own.Finishing == r.cas.Finishing && own.Next.Fingerprint() == r.cas.Next.Fingerprint(), err
		},
		Do:      func(ctx context.Context) error { return state.RotationRecord.Write(ctx, h, *r.cas) },
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeSecret, Name: state.RotationRecord.Path, Text: "the new CAs, and how far their rotation is", Withheld: phase.WithheldSecret}),
	}
}

// keepOldFiles copies a master's keys and kubeconfigs before the first is replaced.
func (r *rotation) keepOldFiles(ih inventory.Host) phase.Phase {
	return snapshot.KeepKubernetesDir(r.On(ih.Name), node.KeptBeforeRotation(r.Facts[ih.Name].Marker.CASHA256))
}

func (r *rotation) installCAs(ih inventory.Host) phase.Phase {
	return rejoin.InstallCAs(r.Session, ih, r.cas.Next)
}

// mark writes the new set's fingerprint to a host's ownership marker.
func (r *rotation) mark(ih inventory.Host) phase.Phase {
	was := r.Facts[ih.Name].Marker
	marker := was.WithCA(r.cas.Next.Fingerprint())
	h := r.On(ih.Name)
	return phase.Phase{
		Name: "enrol", Host: ih.Name,
		Done:    func(context.Context) (bool, error) { return marker == was || was.Cluster == "", nil },
		Do:      func(ctx context.Context) error { return system.WriteJSON(ctx, h, layout.MarkerFile, 0o644, marker) },
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeFile, Name: layout.MarkerFile, Text: "names the new CA set, and the former one"}),
	}
}

func (r *rotation) restartKubelet(ih inventory.Host) phase.Phase {
	files := r.files[ih.Name]
	var changes []phase.Change
	for _, f := range files {
		changes = append(changes, explainFile(f))
	}
	h := r.On(ih.Name)
	return phase.Phase{
		Name: "kubelet", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			owed, err := controlplane.RestartOwed(ctx, h)
			return len(files) == 0 && !owed, err
		},
		Do: func(ctx context.Context) error {
			return controlplane.SwapFiles(ctx, h, ih, files, controlplane.RestartKubelet)
		},
		Explain: phase.Explains(append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet", Text: "pods keep running"})...),
		Gate:    []phase.Check{gate.KubeletHealthy(r.Session, ih), gate.NodeReady(r.Session, ih)}, GateTimeout: timing.RestartTimeout,
	}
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
	h := r.On(ih.Name)
	return phase.Phase{
		Name: "serving-certificate", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			files, _, err := due(ctx, h)
			return len(files) == 0, err
		},
		Do: func(ctx context.Context) error {
			files, how, err := due(ctx, h)
			if err != nil {
				return err
			}
			return controlplane.SwapFiles(ctx, h, ih, files, how)
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeCertificate, Name: "the kubelet's serving certificate", Text: "the old CA no longer verifies it", Withheld: phase.WithheldSecret}),
		Gate:    []phase.Check{gate.KubeletHealthy(r.Session, ih)},
	}
}

// tidy removes the record last: a run that finds none has nothing left to do.
func (r *rotation) tidy(ih inventory.Host) phase.Phase {
	h := r.On(ih.Name)
	return phase.Phase{
		Name: "tidy", Host: ih.Name,
		Do:      system.Running(h, "rm", "-f", BothCAsFile, state.RotationRecord.Path),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: BothCAsFile}, phase.Change{Kind: phase.ChangeClean, Name: state.RotationRecord.Path}),
	}
}
