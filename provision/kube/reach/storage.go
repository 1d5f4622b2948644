package reach

import (
	"cmp"
	"context"
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
)

// Secrets are what each API server decrypts with its own keys.
const Secrets = "/api/v1/namespaces/default/secrets"

// NeededAtStart are the collections that an API server's informers must list before it gets ready. All API servers
// decode them alike, so one answers for all. A collection's cache holds all namespaces, whichever is named.
var NeededAtStart = []string{
	Secrets,
	"/api/v1/namespaces",
	"/api/v1/nodes",
	"/api/v1/persistentvolumes",
	"/api/v1/namespaces/default/configmaps",
	"/api/v1/namespaces/default/limitranges",
	"/api/v1/namespaces/default/pods",
	"/api/v1/namespaces/default/resourcequotas",
	"/api/v1/namespaces/default/serviceaccounts",
	"/api/v1/namespaces/default/services",
	"/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
	"/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
	"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
	"/apis/rbac.authorization.k8s.io/v1/clusterroles",
	"/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
	"/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles",
	"/apis/scheduling.k8s.io/v1/priorityclasses",
	"/apis/storage.k8s.io/v1/storageclasses",
}

// Unreadable is a resource that an API server cannot list.
type Unreadable struct {
	Resource string // "secrets"
	Key      string // in etcd, of the first object that it cannot read; "" if it does not say
	Why      string // in its own words
	// Several means that it has named more objects, and NeedsPlugin that a KMS plugin has failed, and not the object.
	Several, NeedsPlugin bool
	// Stuck means that its cache has stopped following etcd, and does not yet say why.
	Stuck bool
}

var (
	// The first is from etcd3.store, and the second from storage.StorageError.
	namedKey = regexp.MustCompile(`unable to transform key "(/[^"\\]+)"|corrupt object, Code: \d+, Key: (/[^,\s]+),`)
	several  = regexp.MustCompile(`\(and \d+ more\)|decode ([2-9]|\d\d+) objects`)
	byPlugin = regexp.MustCompile(`(?i)\bDEK\b|\bkms\b|rpc error`)
	// Without the feature gate AllowUnsafeMalformedObjectDeletion, an object that does not decode has no name.
	undecodable = regexp.MustCompile(`proto: |json parse error|couldn't get version/kind|no kind ".*" is registered|unexpected EOF`)
)

// Storage asks whether the API server can read all objects of the collections. No object is read for that. Its
// watch cache has read every one, stops at the first that fails, and then gives the reason to whoever asks. Before it
// admits an error, it retries for 30 s (MaxInternalErrorRetryDuration). Until then, it only falls behind etcd.
func Storage(ctx context.Context, client *kube.Client, collections ...string) ([]Unreadable, error) {
	found, err := parallel.Try(len(collections), collections, func(collection string) ([]Unreadable, error) {
		why, err := askCache(ctx, client, collection)
		if errors.Is(err, errStuck) {
			return []Unreadable{{Resource: path.Base(collection), Why: err.Error(), Stuck: true}}, nil
		}
		key := namedKey.FindStringSubmatch(why)
		if key == nil && (!undecodable.MatchString(why) || strings.Contains(why, "rpc error")) {
			return nil, err
		}
		u := Unreadable{Resource: path.Base(collection), Why: brief(why), Several: several.MatchString(why)}
		if key != nil {
			u.Key = cmp.Or(key[1], key[2])
			u.NeedsPlugin = byPlugin.MatchString(strings.ReplaceAll(why, u.Key, ""))
		}
		return []Unreadable{u}, nil
	})
	return slices.Concat(found...), err
}

// onlyMetadata keeps the content of an object off the link.
const onlyMetadata = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"

// Conversion is a custom resource whose conversion webhook fails.
type Conversion struct {
	Definition string // the name of its CustomResourceDefinition
	Failure
}

// Conversions reads one object of each custom resource in the API versions, which are named as their APIServices.
func Conversions(ctx context.Context, client *kube.Client, apis []string) ([]Conversion, error) {
	const atOnce = 16
	found, err := parallel.Try(atOnce, apis, func(name string) ([]Conversion, error) {
		version, group, _ := strings.Cut(name, ".")
		var list metav1.APIResourceList
		if err := get(client, "/apis", group, version).Do(ctx).Into(&list); err != nil {
			return nil, ctx.Err() // its definition has just been deleted
		}
		resources := slices.DeleteFunc(list.APIResources, func(r metav1.APIResource) bool { return strings.Contains(r.Name, "/") })
		return parallel.Try(atOnce, resources, func(r metav1.APIResource) (Conversion, error) {
			failure, err := convert(ctx, client, path.Join("/apis", group, version, r.Name))
			return Conversion{r.Name + "." + group, failure}, err
		})
	})
	return slices.DeleteFunc(slices.Concat(found...), func(c Conversion) bool { return c.Why == "" }), err
}

// convert lists without a selector, which goes to etcd and through the webhook while the cache is not ready.
func convert(ctx context.Context, client *kube.Client, collection string) (Failure, error) {
	failure, err := Try(ctx, func(ctx context.Context) error {
		err := get(client, collection).Param("limit", "1").SetHeader("Accept", onlyMetadata).Do(ctx).Error()
		if err == nil || ctx.Err() != nil {
			return err
		}
		if said := aboutConversion(err.Error()); said != "" {
			return errors.New(said)
		}
		return nil
	})
	if !failure.Hangs {
		return failure, err
	}
	why, err := cacheError(ctx, client, collection) // a slow list may have other reasons
	if errors.Is(err, errLate) {                    // it gives no reason yet
		return Failure{}, nil
	}
	if aboutConversion(why) == "" {
		return Failure{}, err
	}
	return Failure{Why: brief(aboutConversion(why)), Hangs: true}, nil
}

// aboutConversion returns what a message says of a conversion webhook, or "". The words before that call
// the object corrupt, although it is whole.
func aboutConversion(message string) string {
	if at := strings.Index(message, "conversion webhook"); at >= 0 {
		return message[at:]
	}
	return ""
}
