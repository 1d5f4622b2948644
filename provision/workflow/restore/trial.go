package restore

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"path/filepath"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/run/state"
)

//go:embed trial_policy.yaml
var trialPolicy string

// ForTrial derives the backup that a trial restores, and returns its directory. It has no pods, a policy that keeps
// workloads from getting new ones, and only webhooks that fail open, because their pods will not run either.
// All that must be in the snapshot: a kubelet with an old Node's name starts that Node's pods as soon as the API answers.
// The result stays in a subdirectory of the cluster's store, so that a restore can resume with it.
func ForTrial(ctx context.Context, from, directory string, want backup.Expected) (string, error) {
	r, err := backup.Verify(ctx, from, want)
	if err := cmp.Or(err, r.Err()); err != nil {
		return "", err
	}
	base := backup.Read(from)
	if base.Manifest.Snapshot.Trial {
		return from, nil
	}
	store := backup.In(backup.In(directory, base.Manifest.Cluster).Dir(), "trial")
	earlier, err := store.List()
	if err != nil {
		return "", err
	}
	for _, e := range earlier { // only one is kept, and the same backup gives the same bytes again
		if err := store.Remove(e); err != nil {
			return "", err
		}
	}
	values, err := trialChanges(filepath.Join(from, backup.SnapshotFile))
	if err != nil {
		return "", err
	}
	derived, err := store.Amend(ctx, base, values)
	return derived.Path, err
}

// trialChanges returns the values that make a snapshot a trial's, by key. nil deletes.
func trialChanges(file string) (map[string][]byte, error) {
	prefix, err := backup.StoragePrefix(file, backup.DefaultPrefix)
	if err != nil {
		return nil, err
	}
	pods := prefix + "/pods/"
	values, err := backup.Records(file, func(key string) bool {
		return strings.HasPrefix(key, pods) || strings.HasPrefix(key, prefix+mutatingDir) || strings.HasPrefix(key, prefix+validatingDir)
	})
	if err != nil {
		return nil, err
	}
	for key, value := range values {
		switch {
		case backup.EncryptionKeyOf(value) != "":
			return nil, &failure.ConflictError{
				What: "this backup cannot be restored as a trial", Why: "its cluster encrypts " + key + " at rest, and may not read the plain objects that a trial adds",
				Run: "the same command without --trial, in a network without a way out",
			}
		case strings.HasPrefix(key, pods):
			values[key] = nil
		default:
			if values[key], err = forTrial(value); err != nil {
				return nil, fmt.Errorf("the backup's %s: %w", key, err)
			}
		}
	}
	policy, binding, _ := strings.Cut(trialPolicy, "\n---\n")
	for key, manifest := range map[string]string{backup.TrialKey: policy, "/validatingadmissionpolicybindings/" + backup.TrialPolicy: binding} {
		if values[prefix+key], err = forTrial([]byte(manifest)); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// forTrial returns an object as an API server stores it. Its webhooks, if it has any, fail open.
func forTrial(object []byte) ([]byte, error) {
	o, kind, err := scheme.Codecs.UniversalDeserializer().Decode(object, nil, nil)
	if err != nil {
		return nil, err
	}
	switch o := o.(type) {
	case *admissionv1.MutatingWebhookConfiguration:
		for i := range o.Webhooks {
			o.Webhooks[i].FailurePolicy = new(admissionv1.Ignore)
		}
	case *admissionv1.ValidatingWebhookConfiguration:
		for i := range o.Webhooks {
			o.Webhooks[i].FailurePolicy = new(admissionv1.Ignore)
		}
	}
	o.GetObjectKind().SetGroupVersionKind(*kind)
	return runtime.Encode(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme), o)
}

// checkTrial keeps a restore in place from making a trial of a cluster, or from ending a trial.
func checkTrial(backupIsTrial bool, seen map[string]state.Master) error {
	isTrial := false
	for _, m := range seen {
		isTrial = isTrial || m.Note != nil && m.Note.Manifest.Snapshot.Trial
	}
	switch {
	case backupIsTrial && !isTrial:
		return &failure.ConflictError{
			What: "a trial can only be restored to spare hosts", Why: "these masters run a cluster that is no trial, and a trial would stop all its workloads",
			Run: "the same command with an inventory of bare hosts; or without --trial, and with a backup that is not from a trial",
		}
	case isTrial && !backupIsTrial:
		return &failure.ConflictError{
			What: "these masters run a trial", Why: "this backup would start all workloads, and send backups to the destinations of its cluster",
			Run: "ha-install restore --trial --from BACKUP INVENTORY; to end the trial instead, ha-install reset INVENTORY first",
		}
	}
	return nil
}

const trialSummary = "trial    no workload starts until its namespace has the label ha-install.io/trial=run; webhooks fail open; " +
	"no backup is sent to S3 or SFTP"
