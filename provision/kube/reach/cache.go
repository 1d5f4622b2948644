package reach

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// nobody names no object, so a cache answers without looking at any.
	nobody = "ha-install-probe"
	// control is a collection that hardly any cluster uses.
	control = "/api/v1/namespaces/default/podtemplates"
	// cacheWait is how long an API server waits for its cache, before it reads etcd instead (cacher.blockTimeout).
	cacheWait = 3 * time.Second
)

var (
	errLate  = errors.New("the API server is too slow to tell whether it can read them")
	errStuck = errors.New("its cache has stopped following etcd")
)

// askCache is cacheError, and tells a cache that is stuck from a server that is slow: another cache answers while it waits.
func askCache(ctx context.Context, client *kube.Client, collection string) (string, error) {
	for range attempts {
		waiting, answered := context.WithCancel(ctx)
		other := make(chan error, 1)
		go func() {
			err := timing.Sleep(waiting, hangsAfter/2)
			if err == nil {
				_, err = cacheError(waiting, client, control)
			}
			other <- err
		}()
		why, err := cacheError(ctx, client, collection)
		answered()
		switch otherErr := <-other; {
		case !errors.Is(err, errLate):
			return why, err
		case otherErr == nil:
			return "", errStuck
		}
	}
	return "", fmt.Errorf("%s: %w", path.Base(collection), errLate)
}

// cacheError returns why the watch cache of a collection is not ready, or "". Any other answer of the server is
// left to the checks of its health. The list is consistent, so it waits until the cache has etcd's revision.
func cacheError(ctx context.Context, client *kube.Client, collection string) (string, error) {
	limited, cancel := timing.WithTimeout(ctx, hangsAfter, timing.CallTrips)
	defer cancel()
	began := time.Now()
	err := get(client, collection).Param("fieldSelector", "metadata.name="+nobody).Param("limit", "1").Do(limited).Error()
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case limited.Err() != nil, time.Since(began) >= cacheWait:
		return "", errLate
	}
	refusal, answered := errors.AsType[*apierrors.StatusError](err)
	if !answered {
		return "", err
	}
	_, why, _ := strings.Cut(refusal.Error(), "storage is (re)initializing: ")
	return why, nil
}
