package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/registry"
	"github.com/ha-install/ha-install/provision/software/signature"
)

// EtcdStepImage is the etcd that an upgrade to etcd 3.7 passes through.
const EtcdStepImage = "registry.k8s.io/etcd:3.6.18-0"

// pin holds the digest of an image's index, and then those of its platforms where they are known.
type pin []string

// pins are for the images and charts that kubeadm does not choose. A pinned digest needs no signature.
// `ha-install software check` compares them with the registries. The makers of flannel and kube-router
// publish no digests: `make patches` reads those that are missing from the registries.
var pins = map[string]pin{
	// From their promotions in kubernetes/k8s.io.
	BusyBoxImage:                    {"sha256:302d6221f7d600725e0f926f9f04f8fbbb2a32678b4e991da760a5062d4dc7e1"},
	EtcdStepImage:                   {"sha256:476376559da943bafe3b507f7066837a7d8e056bac011e81ccea36b1629055e3"},
	"registry.k8s.io/etcd:3.5.37-0": {"sha256:11cb830c35e5467abc6458bbff337423a80e2672d4b1f992eaf51d9b07452af9"},
	"registry.k8s.io/etcd:3.7.5-0":  {"sha256:330f243d2836a7d6af3d0468c64d308b7db17cc932e0836fabb0f2e28518c58b"},

	// From cilium/charts.
	"https://helm.cilium.io/cilium-1.20.6.tgz": {"sha256:f7039072dc5b78e038aa6327deb37f6e74f9a0a659b9a2113e9616aab750d46a"},
	"quay.io/cilium/cilium:v1.20.6":            {"sha256:1c74d06a0214bb81b427a4b1f975834664348aad8519b0a1b070b90a0db6fee7"},
	"quay.io/cilium/operator-generic:v1.20.6":  {"sha256:f921e4fa5085f5b9f4d58778e41abe523c67ddc06903968c28554506fb37ad6c"},

	// Earlier defaults, which bundles, caches and inventories still have.
	"registry.k8s.io/e2e-test-images/busybox:1.37.0-2": {"sha256:690925c6f3493b235eb590113f8c481564dcd4f1962cf7d5b321f185980721ef"},
	"registry.k8s.io/etcd:3.6.12-0":                    {"sha256:3c2ced08f23b1183e8bd4613064c3fb6b8db5057a4d1f13c3518c76e357a07a8"},
	"registry.k8s.io/etcd:3.7.3-0":                     {"sha256:0d27b9478551f431f82d1e0ddb6c87ad07ebae8b904c637f3a99213349523910"},
	"https://helm.cilium.io/cilium-1.20.5.tgz":         {"sha256:0c7592eb75179ecf46dd3ec22145916f0164c4401214ea15afb5b230b1d11a21"},
	"quay.io/cilium/cilium:v1.20.5":                    {"sha256:aa72499f075ad729947ea91b026218aceba24f1a8e4534bf36b8368c7c561526"},
	"quay.io/cilium/operator-generic:v1.20.5":          {"sha256:c6e7de6665aa9701db86c4fe46828a75a0d167afe084a9ffb5bce34b2c4fa8c4"},

	"ghcr.io/flannel-io/flannel:v0.28.10":                   {"sha256:f26b2403273cbbce2bdc262c62e7a6e74c0031b139df247fa0fd5801cb9f639d"},
	"ghcr.io/flannel-io/flannel-cni-plugin:v1.9.1-flannel3": {"sha256:9fccdf677e6e26e76a4aa60da2113bab9852e8317287ba51b2c29778d2351345"},
	"docker.io/cloudnativelabs/kube-router:v2.11.1": {
		"sha256:64da9a538d29e13780e256ce3897a52932a68657793bef009063bbeb2762146a",
		"sha256:05d1c7c903721ac202ce261fff33f61526e55188dc2135cdc39b4bcd173960a2",
		"sha256:fec5ac13d36a812636d545263fda75e5b729ac9dac624f1f19f1170d3372324b",
	},
}

// HasPin reports whether this program knows the digest of an image.
func HasPin(ref string) bool { return pins[ref] != nil }

// IsPinned reports whether a download is an image with the digest that this program expects.
func IsPinned(o bundle.Origin) bool { return slices.Contains(pins[o.URL], "sha256:"+o.SHA256) }

// pull fetches an image, and accepts it for its pinned digest or its signature.
func (f *Fetcher) pull(ctx context.Context, ref, arch string) (*registry.Image, bundle.Origin, error) {
	image, err := f.pullPinned(ctx, ref, arch)
	if err != nil {
		return nil, bundle.Origin{}, adviseOnServer(err, f.settingOf(ref))
	}
	from := bundle.Origin{URL: ref, Mirror: f.mirrorOf(ref), SHA256: strings.TrimPrefix(image.IndexDigest, "sha256:")}
	name := skipName(ref)
	pinned, signed := f.pins[ref], strings.HasPrefix(ref, kubernetesRegistry)
	switch {
	case slices.Contains(pinned, image.IndexDigest), slices.Contains(pinned, image.Digest), pinned == nil && !signed:
	case f.skipsImage(ref):
		from.SignatureSkipped = signed || !f.takesOwnBuilds(ref)
	case signed:
		if from.SignedBy, err = f.verifyImage(ctx, image); err != nil {
			err = unverified(name, image.From, err)
		}
	case f.takesOwnBuilds(ref):
		f.warn(fmt.Sprintf("%s is not verified: the mirror has %s, not the pinned %s", image.From, image.IndexDigest, pinned[0]))
	default:
		err = &signatureError{name: name, url: image.From, cause: fmt.Errorf("its digest is %s, not the pinned %s", image.IndexDigest, pinned[0])}
	}
	return image, from, err
}

// skipName is the name of an image in skipSignatures.
func skipName(ref string) string {
	name, _ := splitImage(ref)
	return strings.NewReplacer("-cni-plugin", "", "operator-generic", "cilium").Replace(name)
}

func (f *Fetcher) skipsImage(ref string) bool { return f.skips(skipName(ref)) || f.skips("images") }

// takesOwnBuilds reports whether a source comes from the mirror of an operator who builds the software, and who has
// therefore replaced upstream's signers. Any other mirror must pass on what upstream has released.
func (f *Fetcher) takesOwnBuilds(source string) bool {
	return f.mirrorOf(source) != "" && f.settings.Trust != ""
}

// pullPinned asks for the pinned digest first, because a tag can move. It asks a mirror for the tag
// first if the settings accept another build.
func (f *Fetcher) pullPinned(ctx context.Context, ref, arch string) (*registry.Image, error) {
	if f.pins[ref] == nil {
		return f.images.Pull(ctx, ref, arch)
	}
	repository, _, _ := strings.Cut(ref, ":")
	first, second := repository+"@"+f.pins[ref][0], ref
	if f.takesOwnBuilds(ref) || f.mirrorOf(ref) != "" && f.skipsImage(ref) {
		first, second = second, first
	}
	image, err := f.images.Pull(ctx, first, arch)
	if download.IsNotFound(err) {
		if other, otherErr := f.images.Pull(ctx, second, arch); !download.IsNotFound(otherErr) {
			image, err = other, otherErr
		}
	}
	if err == nil {
		image.Ref = ref
	}
	return image, err
}

// canonicalRegistry is where Kubernetes writes signatures. Other regions may lack them.
const canonicalRegistry = "us-central1-docker.pkg.dev/k8s-artifacts-prod/images/"

// verifyImage returns the signer of an image of Kubernetes' registry.
func (f *Fetcher) verifyImage(ctx context.Context, image *registry.Image) (string, error) {
	by, err := f.findSignature(ctx, image, image.Ref)
	if f.mirrorOf(image.Ref) == "" && (errors.Is(err, errNoSignature) || download.IsNotFound(err)) {
		by, there := f.findSignature(ctx, image, canonicalRegistry+strings.TrimPrefix(image.Ref, kubernetesRegistry))
		if !errors.As(there, new(*download.Error)) { // a firewall may block that server
			return by, there
		}
	}
	return by, err
}

// findSignature looks in the repository of at, under cosign's tag and then among the referrers.
// It accepts a signature of the index or of the platform, because a mirror may hold only one platform.
func (f *Fetcher) findSignature(ctx context.Context, image *registry.Image, at string) (string, error) {
	var wrong, unreadable error
	for _, referrers := range []bool{false, true} {
		for _, digest := range slices.Compact([]string{image.IndexDigest, image.Digest}) {
			var found registry.Attached
			var err error
			if referrers {
				found, err = f.images.Referrers(ctx, at, digest)
			} else {
				found.Signatures, err = f.images.Signatures(ctx, at, digest)
			}
			unreadable = cmp.Or(unreadable, adviseOnServer(err, f.settingOf(image.Ref)))
			for _, check := range checksOf(found, digest, image.Ref) {
				as := func(id signature.Identity) (string, error) {
					return f.vouch(func(t *signature.Trust) (string, error) { return id.Subject, check(t, id) })
				}
				by, err := as(signature.KubernetesImages)
				if err == nil {
					return by, nil
				}
				// The staging signature travels with an image. It is not wrong, and not enough.
				if _, staging := as(signature.KubernetesFiles); staging != nil && !errors.Is(err, signature.ErrOtherStatement) {
					wrong = err
				}
			}
		}
	}
	return "", cmp.Or(wrong, unreadable, errNoSignature)
}

func checksOf(found registry.Attached, digest, ref string) (checks []func(*signature.Trust, signature.Identity) error) {
	for _, s := range found.Signatures {
		checks = append(checks, func(t *signature.Trust, id signature.Identity) error {
			return t.Image(digest, ref, s.Payload, s.Signature, s.Certificate, id)
		})
	}
	for _, b := range found.Bundles {
		checks = append(checks, func(t *signature.Trust, id signature.Identity) error { return t.ImageBundle(digest, ref, b, id) })
	}
	return checks
}
