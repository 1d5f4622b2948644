package helm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/release/common"
	release "helm.sh/helm/v4/pkg/release/v1"
	"helm.sh/helm/v4/pkg/storage"
	"helm.sh/helm/v4/pkg/storage/driver"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
)

// maxHistory is the default of the helm program.
const maxHistory = 10

// Release is the history of one release.
type Release struct {
	// Revisions are those that it had when it was opened.
	Revisions
	name    string
	secrets corev1client.SecretInterface
	begun   *release.Release
}

// Open reads the labels of a release's revisions. The release need not exist.
func Open(ctx context.Context, api corev1client.CoreV1Interface, namespace, name string) (*Release, error) {
	all, err := list(ctx, api, namespace, "name="+name)
	return &Release{Revisions: all, name: name, secrets: api.Secrets(namespace)}, err
}

// Next returns the number of the revision that Begin writes.
func (r *Release) Next() int { return r.Last().Number + 1 }

// Content reads the last revision.
func (r *Release) Content(ctx context.Context) (c Content, err error) {
	last, err := r.get(ctx, r.Last().Number)
	if err != nil {
		return c, err
	}
	if last.Chart != nil && last.Chart.Metadata != nil {
		c.Chart, c.Version = last.Chart.Name(), last.Chart.Metadata.Version
	}
	c.Values = last.Config
	c.Objects, err = decode(last.Manifest, last.Namespace)
	return c, err
}

// Begin writes the next revision as pending. A Secret holds 1 MiB, so a huge revision must do without some
// of its parts, which Begin returns in words.
func (r *Release) Begin(ctx context.Context, from *Rendering) (omitted string, err error) {
	next, err := from.release()
	if err != nil {
		return "", err
	}
	next.Version, next.Labels = r.Next(), map[string]string{ourLabel: ourValue}
	next.Info.FirstDeployed, next.Info.LastDeployed = time.Now(), time.Now()
	if next.SetStatus(common.StatusPendingInstall, "Initial install underway"); from.upgrade {
		next.SetStatus(common.StatusPendingUpgrade, "Preparing upgrade")
	}
	if err := r.follow(ctx, next); err != nil {
		return "", err
	}
	if err = r.storage(ctx).Create(next); errors.Is(err, errTooLarge) {
		omitted, next.Chart = "the chart's files", &chart.Chart{Metadata: next.Chart.Metadata}
		err = r.storage(ctx).Create(next)
	}
	if errors.Is(err, errTooLarge) {
		omitted, next.Manifest, next.Hooks, next.Config = "the chart's files, values and objects", "", nil, nil
		err = r.storage(ctx).Create(next)
	}
	if err != nil {
		return "", fmt.Errorf("write revision %d of the Helm release: %w", next.Version, err)
	}
	r.begun = next
	return omitted, nil
}

// follow ends the last revision if a killed run has left it pending, which blocks the helm program.
func (r *Release) follow(ctx context.Context, next *release.Release) error {
	if !r.Exist() {
		return nil
	}
	last, err := r.get(ctx, r.Last().Number)
	if err != nil {
		return err
	}
	if next.Info.FirstDeployed = last.Info.FirstDeployed; !last.Info.Status.IsPending() {
		return nil
	}
	last.SetStatus(common.StatusFailed, "Interrupted")
	return r.storage(ctx).Update(last)
}

// Succeed marks the revision of Begin as deployed, and earlier ones as superseded.
func (r *Release) Succeed(ctx context.Context, description string) error {
	r.begun.SetStatus(common.StatusDeployed, description)
	if err := r.storage(ctx).Update(r.begun); err != nil {
		return err
	}
	for _, revision := range r.Revisions {
		if !revision.Deployed() {
			continue
		}
		earlier, err := r.get(ctx, revision.Number)
		if err != nil {
			return err
		}
		// helm rollback uses the method of its target, and a server-side apply would stop at ha-install's fields.
		earlier.Info.Status, earlier.ApplyMethod = common.StatusSuperseded, ""
		if err := r.storage(ctx).Update(earlier); err != nil {
			return err
		}
	}
	return r.delete(ctx, r.tooOld())
}

// Fail marks the revision of Begin as failed.
func (r *Release) Fail(ctx context.Context, cause error) error {
	first, _, _ := strings.Cut(cause.Error(), "\n")
	r.begun.SetStatus(common.StatusFailed, fmt.Sprintf("%.500s", first))
	if err := r.storage(ctx).Update(r.begun); err != nil {
		return err
	}
	return r.delete(ctx, r.tooOld())
}

// tooOld spares the last revision that was deployed, to which one may want to go back.
func (r *Release) tooOld() (old Revisions) {
	for _, revision := range r.Revisions {
		if len(r.Revisions)-len(old) >= maxHistory && !revision.Deployed() {
			old = append(old, revision)
		}
	}
	return old
}

// Forget deletes the history, and none of the release's objects.
func (r *Release) Forget(ctx context.Context) error { return r.delete(ctx, r.Revisions) }

func (r *Release) delete(ctx context.Context, revisions Revisions) error {
	for _, revision := range revisions {
		if err := r.secrets.Delete(ctx, revision.secret, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("delete revision %d of the Helm release %s: %w", revision.Number, r.name, err)
		}
	}
	return nil
}

func (r *Release) get(ctx context.Context, number int) (*release.Release, error) {
	stored, err := r.storage(ctx).Get(r.name, number)
	if err != nil {
		return nil, fmt.Errorf("read revision %d of the Helm release %s: %w", number, r.name, err)
	}
	if revision, ok := stored.(*release.Release); ok && revision.Info != nil {
		return revision, nil
	}
	return nil, fmt.Errorf("revision %d of the Helm release %s has an unknown format", number, r.name)
}

func (r *Release) storage(ctx context.Context) *storage.Storage {
	return storage.Init(driver.NewSecrets(cancelable{r.secrets, ctx}))
}

// cancelable gives Helm's driver the context that it lacks.
type cancelable struct {
	corev1client.SecretInterface
	ctx context.Context
}

var errTooLarge = errors.New("it is too large for a Secret")

func (c cancelable) Get(_ context.Context, name string, o metav1.GetOptions) (*corev1.Secret, error) {
	return c.SecretInterface.Get(c.ctx, name, o)
}

func (c cancelable) Create(_ context.Context, s *corev1.Secret, o metav1.CreateOptions) (*corev1.Secret, error) {
	const spare = 8 << 10 // for the description that an update adds
	if len(s.Data["release"]) > corev1.MaxSecretSize-spare {
		return nil, errTooLarge
	}
	return c.SecretInterface.Create(c.ctx, s, o)
}

func (c cancelable) Update(_ context.Context, s *corev1.Secret, o metav1.UpdateOptions) (*corev1.Secret, error) {
	return c.SecretInterface.Update(c.ctx, s, o)
}
