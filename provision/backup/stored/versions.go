package stored

import (
	"context"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Dropped is a version of a kind that API servers can no longer decode from one minor on. An object keeps the
// version in which it was last written, and a single such object fails every list of its kind.
type Dropped struct {
	Minor                      int
	APIVersion, Kind, Resource string
}

// dropped lists the stored kinds that a release of k8s.io/api has, and the next minor's lacks.
var dropped = []Dropped{
	{34, "networking.k8s.io/v1alpha1", "IPAddress", "ipaddresses"},
	{34, "networking.k8s.io/v1alpha1", "ServiceCIDR", "servicecidrs"},
	{34, "resource.k8s.io/v1alpha3", "DeviceClass", "deviceclasses"},
	{34, "resource.k8s.io/v1alpha3", "ResourceClaim", "resourceclaims"},
	{34, "resource.k8s.io/v1alpha3", "ResourceClaimTemplate", "resourceclaimtemplates"},
	{34, "resource.k8s.io/v1alpha3", "ResourceSlice", "resourceslices"},
	{35, "certificates.k8s.io/v1alpha1", "PodCertificateRequest", "podcertificaterequests"},
	{35, "storagemigration.k8s.io/v1alpha1", "StorageVersionMigration", "storageversionmigrations"},
	{36, "autoscaling/v2beta1", "HorizontalPodAutoscaler", "horizontalpodautoscalers"},
	{36, "autoscaling/v2beta2", "HorizontalPodAutoscaler", "horizontalpodautoscalers"},
	{36, "scheduling.k8s.io/v1alpha1", "PriorityClass", "priorityclasses"},
	{36, "scheduling.k8s.io/v1alpha1", "Workload", "workloads"},
	{37, "scheduling.k8s.io/v1alpha2", "PodGroup", "podgroups"},
	{37, "scheduling.k8s.io/v1alpha2", "Workload", "workloads"},
}

// DroppedBetween returns what the minors after from have dropped, up to and with to.
func DroppedBetween(from, to int) []Dropped {
	return slices.DeleteFunc(slices.Clone(dropped), func(d Dropped) bool { return d.Minor <= from || d.Minor > to })
}

// Etcd is a running cluster's database.
type Etcd interface {
	Keys(ctx context.Context, directory string) ([]string, error)
	KeysWithOtherValues(ctx context.Context, directory, prefix string) ([]string, error)
}

// Find returns the keys of the objects that are stored in the version. hidden reports that others are encrypted,
// and so may be too. etcd compares the values, so none crosses the network.
func (d Dropped) Find(ctx context.Context, db Etcd, prefix string) (keys []string, hidden bool, _ error) {
	directory := prefix + "/" + d.Resource + "/"
	before, err := db.Keys(ctx, directory)
	if err != nil || len(before) == 0 {
		return nil, false, err
	}
	beginningWith := func(start string) ([]string, error) {
		others, err := db.KeysWithOtherValues(ctx, directory, start)
		if err != nil {
			return nil, err
		}
		after, err := db.Keys(ctx, directory) // a key that came or went meanwhile was not compared
		return slices.DeleteFunc(after, func(key string) bool { return !has(before, key) || has(others, key) }), err
	}
	keys, err = beginningWith(d.envelopeStart())
	if err != nil {
		return nil, false, err
	}
	encrypted, err := beginningWith("k8s:enc:")
	return keys, len(encrypted) > 0, err
}

func has(sorted []string, key string) bool {
	_, found := slices.BinarySearch(sorted, key)
	return found
}

// envelopeStart is how each value of that version begins: with a runtime.Unknown, whose first field is its type.
func (d Dropped) envelopeStart() string {
	field := func(number protowire.Number, content string) string {
		return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), content))
	}
	return string(protobufMagic) + field(1, field(1, d.APIVersion)+field(2, d.Kind))
}
