package rotate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// storedSecrets are the Secrets in etcd, and the key that they should be encrypted with.
type storedSecrets struct {
	*session.Session
	directory string
	key       keyring.Key
}

const (
	// secretsPerBatch of the largest size take a tenth of etcd's default quota.
	secretsPerBatch = 200
	// enoughRefusals end a run, because each may have waited for a webhook that hangs.
	enoughRefusals = 50
	proofTimeout   = 10 * time.Minute
)

// stale asks etcd for the Secrets that another key has encrypted, or none. They are "namespace/name".
func (s storedSecrets) stale(ctx context.Context) ([]string, error) {
	keys, err := s.Etcd.KeysWithOtherValues(ctx, s.directory, s.key.StoredPrefix())
	return s.names(keys), err
}

func (s storedSecrets) names(keys []string) []string {
	for i, key := range keys {
		keys[i] = strings.TrimPrefix(key, s.directory)
	}
	return keys
}

// rewrite has the API servers store the stale Secrets again. Its gate is the proof that none is left.
func (s storedSecrets) rewrite(afterRestarts bool) phase.Phase {
	var stale []string
	return phase.Phase{
		Name: "rewrite-secrets",
		Done: func(ctx context.Context) (_ bool, err error) {
			if s.Planning() && afterRestarts {
				return false, nil
			}
			stale, err = s.stale(ctx)
			return len(stale) == 0, err
		},
		Do: func(ctx context.Context) error { return s.writeAgain(ctx, stale) },
		Gate: []phase.Check{{Name: "etcd to hold no Secret under another key", Run: func(ctx context.Context) error {
			left, err := s.stale(ctx)
			if len(left) > 0 {
				err = phase.Final(&failure.ConflictError{
					What: "these Secrets are not encrypted with the new key: " + firstFew(left, ", "),
					Why:  "an API server that the inventory lacks may write with the old key",
					Run:  "kubectl get endpointslice kubernetes, which lists all API servers; then the same command again",
				})
			}
			return err
		}}},
		GateTimeout: proofTimeout,
		Explain:     phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "Secrets", Text: "stored again with the new key; their contents stay"}),
	}
}

func (s storedSecrets) writeAgain(ctx context.Context, names []string) error {
	var refusals []string
	done := 0
	for batch := range slices.Chunk(names, secretsPerBatch) {
		client, err := s.AnyAPI(ctx)
		if err == nil {
			err = s.requireSpace(ctx)
		}
		if err != nil {
			return err
		}
		more, err := touch(ctx, client, batch, metav1.PatchOptions{})
		if err != nil {
			return err
		}
		if refusals, done = append(refusals, more...), done+len(batch); len(refusals) >= enoughRefusals {
			break
		}
		phase.Await(ctx, fmt.Sprintf("the Secrets to be stored again: %d of %d", done, len(names)))
	}
	if len(refusals) == 0 {
		phase.Tell(ctx, fmt.Sprintf("stored %d Secrets again", len(names)))
	}
	return refused(refusals)
}

// requireSpace keeps etcd from its quota: it holds each Secret twice until the next compaction.
func (s storedSecrets) requireSpace(ctx context.Context) (err error) {
	for _, ih := range s.Cluster.ControlPlanes() {
		status, failed := s.Etcd.MemberStatus(ctx, ih.Name)
		if err = failed; err != nil {
			continue
		}
		if status.DBQuota == 0 || status.DBInUse < status.DBQuota/10*9 {
			return nil
		}
		return &failure.ConflictError{
			What: fmt.Sprintf("etcd uses %s of its %s", units.Bytes(status.DBInUse), units.Bytes(status.DBQuota)),
			Why:  "it keeps the former version of each Secret for up to ten minutes, and would reject all writes at its quota",
			Run:  "the same command again in ten minutes; if etcd stays this full, raise its quota-backend-bytes",
		}
	}
	return err
}

// writable tries one Secret in each of the first namespaces, before any master restarts.
func (s storedSecrets) writable() phase.Check {
	return phase.Check{Name: "Secrets to be writable", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		keys, err := s.Etcd.Keys(ctx, s.directory)
		if err != nil {
			return err
		}
		sample := slices.CompactFunc(s.names(keys), func(a, b string) bool {
			namespace, _, _ := strings.Cut(a, "/")
			return strings.HasPrefix(b, namespace+"/")
		})
		hooks, err := admission.Mutating(ctx, client, "secrets")
		if len(hooks) > 0 {
			phase.Tell(ctx, "warning: these webhooks may change each Secret when it is stored again, as on any update: "+firstFew(hooks, ", "))
		}
		refusals, failed := touch(ctx, client, sample[:min(len(sample), secretsPerBatch/4)], metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}})
		return phase.Join(err, failed, refused(refusals))
	})}
}

func refused(refusals []string) error {
	if len(refusals) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: "the API server does not store these Secrets again:\n" + firstFew(refusals, "\n"),
		Why:  "the old key must stay while a Secret needs it",
		Run:  "let the webhook or policy pass an update that changes nothing, or delete those Secrets; then the same command again",
	}
}

// onlyMetadata keeps the Secrets' contents out of the answers.
const onlyMetadata = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"

// touch sends each Secret an empty patch, and returns the API server's refusals. An API server stores
// an unchanged object if another key has encrypted it. Such a patch loses no concurrent write, and
// is allowed for an immutable Secret.
func touch(ctx context.Context, client *kube.Client, names []string, o metav1.PatchOptions) ([]string, error) {
	refusals := make([]string, len(names))
	group, ctx := errgroup.WithContext(ctx)
	if group.SetLimit(4); timing.LinkOf(ctx).Far() { // nearby, more would only delay the tenants' writes
		group.SetLimit(50)
	}
	for i, full := range names {
		group.Go(func() error {
			namespace, name, _ := strings.Cut(full, "/")
			err := client.CoreV1().RESTClient().Patch(types.MergePatchType).Namespace(namespace).Resource("secrets").Name(name).
				VersionedParams(&o, scheme.ParameterCodec).SetHeader("Accept", onlyMetadata).Body([]byte("{}")).Do(ctx).Error()
			answer, answered := errors.AsType[*apierrors.StatusError](err)
			switch {
			case !answered || apierrors.IsServiceUnavailable(err):
				return err
			case !apierrors.IsNotFound(err) || answer.ErrStatus.Details != nil && answer.ErrStatus.Details.Kind == "namespaces":
				refusals[i] = full + ": " + answer.Error()
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.DeleteFunc(refusals, func(text string) bool { return text == "" }), err
}
