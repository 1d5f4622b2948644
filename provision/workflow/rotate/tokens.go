package rotate

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// ServiceAccountKey replaces the key that signs the tokens of service accounts, and has the kubelets
// renew their pods' tokens. With Finish, it drops the old key. Either resumes an interrupted run.
func ServiceAccountKey(o KeyOptions) session.Workflow { return serviceAccountKey().workflow(o) }

func serviceAccountKey() keyKind {
	return keyKind{
		Kind: keyring.Tokens, verb: "certs rotate-service-account-key", name: "key for service accounts",
		beginCommand:  "ha-install certs rotate-service-account-key INVENTORY",
		finishCommand: "ha-install certs rotate-service-account-key --finish INVENTORY",
		flags: []keyFlag{
			{certs.APIServer, "service-account-key-file", keyring.PublicPath},
			{certs.APIServer, "service-account-signing-key-file", keyring.SigningPath},
			{certs.ControllerManager, "service-account-private-key-file", keyring.SigningPath},
		},
		loaded: publicKeysLoaded,
		byHand: "https://kubernetes.io/docs/tasks/configure-pod-container/configure-service-account/#serviceaccount-token-volume-projection",
		begin:  beginServiceAccountKey, finish: finishServiceAccountKey,
	}
}

func beginServiceAccountKey(ctx context.Context, r *keyRotation) ([]phase.Stage, error) {
	if err := r.RequireTunnels(ctx, r.Cluster.Workers()); err != nil {
		return nil, err
	}
	work := rehearse.Work{Restarts: true}
	if r.settled() { // an interrupted run must first bring its master back
		work.Ready = inventory.HostNames(r.Cluster.Workers())
	}
	return slices.Concat([]phase.Stage{phase.One(rehearse.Phase(r.Session, work))}, r.restarts, []phase.Stage{
		phase.One(r.renewPodTokens()),
		phase.One(controlplane.Verify(r.Kit)),
		r.advise(func(ctx context.Context) ([]string, error) {
			holders, err := r.oldTokenHolders(ctx)
			return slices.Concat([]string{"new tokens are signed with the new key, and old ones still work; left to do:"}, holders, []string{
				"replace the tokens that you gave to clients outside the cluster, and restart programs that read their token only once",
				"then run " + r.finishCommand,
			}), err
		}),
	}), r.requireCurrentPrograms(ctx)
}

func finishServiceAccountKey(ctx context.Context, r *keyRotation) ([]phase.Stage, error) {
	return slices.Concat([]phase.Stage{
		phase.One(rehearse.Phase(r.Session, rehearse.Work{Restarts: true})),
		phase.One(r.awaitRereading()),
	}, r.restarts, []phase.Stage{
		phase.One(controlplane.Verify(r.Kit)),
		r.advise(func(context.Context) ([]string, error) {
			return []string{
				"only tokens of the new key work now; left to do:",
				"ha-install backup create INVENTORY, because older backups hold the old key",
			}, nil
		}),
	}), r.requireNoOldTokens(ctx)
}

// requireCurrentPrograms refuses an ha-install on the masters that would take the new key for
// another cluster's. One that has this verb does not.
func (r *keyRotation) requireCurrentPrograms(ctx context.Context) error {
	return r.Each(ctx, r.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
		installed, err := h.Stat(ctx, templates.BackupConfigPath)
		if err == nil && len(installed) > 0 {
			_, err = h.Query(ctx, append([]string{templates.BackupProgram, "help"}, strings.Fields(r.verb)...)...)
		}
		if _, failed := errors.AsType[*host.RunError](err); failed {
			return &failure.ConflictError{
				What: "an older ha-install takes the scheduled backups",
				Why:  "it could not back up the new key",
				Run:  "ha-install apply INVENTORY, which replaces that program; then the same command again",
			}
		}
		return err
	})
}

// requireNoOldTokens lets an interrupted finish go on: those tokens fail on some masters already.
func (r *keyRotation) requireNoOldTokens(ctx context.Context) error {
	if r.IgnoreOldTokens || r.dropping() {
		return nil
	}
	holders, err := r.oldTokenHolders(ctx)
	if err != nil || len(holders) == 0 {
		return err
	}
	return &failure.ConflictError{
		What: "tokens of the old key may be in use:\n" + strings.Join(holders, "\n"),
		Why:  "the API servers would reject them",
		Run:  "renew them, then " + r.finishCommand + "; or add --ignore-old-tokens",
	}
}

// renewPodTokens restarts the kubelets that hold old tokens. A kubelet keeps its tokens in memory,
// and would otherwise take up to a day to ask for new ones.
func (r *keyRotation) renewPodTokens() phase.Phase {
	var found podTokens
	return phase.Phase{
		Name: "renew-tokens",
		Done: func(ctx context.Context) (_ bool, err error) {
			if r.Planning() && r.restartsDue {
				return false, nil
			}
			found, err = r.readPodTokens(ctx)
			return len(found.old) == 0, err
		},
		Do: func(ctx context.Context) error {
			fresh := func(ih inventory.Host) bool { return len(found.old[ih.Name]) == 0 }
			batches := slices.Collect(slices.Chunk(slices.DeleteFunc(r.Cluster.ControlPlanes(), fresh), 1))
			for _, batch := range slices.AppendSeq(batches, slices.Chunk(slices.DeleteFunc(r.Cluster.Workers(), fresh), workersAtOnce)) {
				if err := r.Each(ctx, batch, r.restartOnlyKubelet); err != nil {
					return err
				}
			}
			return nil
		},
		Gate: []phase.Check{{Name: "the kubelets to renew their pods' tokens", Every: 2 * time.Second, Run: func(ctx context.Context) error {
			left, err := r.rereadOldTokens(ctx, found)
			if err != nil || len(left.old) == 0 {
				return err
			}
			found = left
			return errors.New("these pods have old ones; kubectl describe pod shows a volume that cannot be updated: " + firstFew(left.oldPods(), ", "))
		}}},
		GateTimeout: timing.RestartTimeout,
		Explain:     phase.Explains(phase.Change{Kind: phase.ChangeRestart, Name: "the kubelets", Text: "they renew their pods' tokens; pods keep running"}),
	}
}

func (r *keyRotation) restartOnlyKubelet(ctx context.Context, ih inventory.Host, h host.Host) error {
	if err := system.RunAll(ctx, h, []string{"systemctl", "restart", "kubelet.service"}); err != nil {
		return err
	}
	ctx, cancel := timing.WithTimeout(ctx, timing.RestartTimeout, timing.StepTrips)
	defer cancel()
	return phase.Wait(ctx, gate.KubeletHealthy(r.Session, ih))
}

// tokenCaching is how long client-go uses a token before it reads its file again.
const tokenCaching = time.Minute

// awaitRereading covers a finish that directly follows the renewal of a token.
func (r *keyRotation) awaitRereading() phase.Phase {
	return phase.Phase{Name: "reread-tokens", GateTimeout: 2 * tokenCaching, Gate: []phase.Check{{Name: "programs to read their tokens again", Run: func(ctx context.Context) error {
		if r.Planning() || r.dropping() {
			return nil
		}
		phase.Await(ctx, "programs to read their tokens again, which takes a minute")
		phase.Pause(ctx, tokenCaching)
		return ctx.Err()
	}}}}
}

// publicKeysLoaded compares the published keys. An API server publishes none unless its issuer is a URL.
func publicKeysLoaded(ctx context.Context, client *kube.Client, h host.Reader) (bool, error) {
	ring, err := keyring.Tokens.Read(ctx, h)
	if err != nil {
		return false, err
	}
	text, err := client.Discovery().RESTClient().Get().AbsPath("/openid/v1/jwks").DoRaw(ctx)
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	var published struct{ Keys []tokenHeader }
	if err == nil {
		err = json.Unmarshal(text, &published)
	}
	ids, stored := map[string]bool{}, map[string]bool{}
	for _, k := range published.Keys {
		ids[k.KeyID] = true
	}
	for _, k := range ring.Keys() {
		stored[k.ID] = true
	}
	return maps.Equal(ids, stored), err
}
