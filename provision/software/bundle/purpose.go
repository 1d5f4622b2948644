package bundle

// PurposeEtcdStep marks a second etcd image: a late patch of the minor before the bundle's
// own etcd. An upgrade takes older members through it (see release.EtcdFloor). It is never
// the etcd that a cluster ends with.
const PurposeEtcdStep = "etcd-step"
