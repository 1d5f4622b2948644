package registry

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func TestPullChoosesThePlatform(t *testing.T) {
	for _, as := range []format{docker, oci, {config: oci.config, layer: oci.layer}} {
		f := newFake(t)
		want := f.image(as, "linux/arm64/v8", layer("a is 1"))
		attestation := f.image(as, "linux/arm64")
		attestation.Annotations = map[string]string{"vnd.docker.reference.type": "attestation-manifest"}
		index := f.index(as, attestation, f.image(as, "unknown/unknown"), f.image(as, "windows/arm64"),
			f.image(as, "linux/amd64"), f.image(as, "linux/arm64/v9"), want).Digest.String()
		for _, id := range []string{":v1", "@" + index} {
			got, err := f.client(t).Pull(t.Context(), repo+id, "arm64")
			check(t, err)
			if got.Ref != repo+id || got.From != f.host()+"/mirror/team/app"+id || got.IndexDigest != index || got.Digest != want.Digest.String() {
				t.Error(as.index, got.Ref, got.From, got.IndexDigest, got.Digest)
			}
		}
	}
}

func TestPullRecoversAndCaches(t *testing.T) {
	f := newFake(t)
	f.index(docker, f.image(docker, "linux/arm64", layer("a is 1")))
	want := f.pull(t)
	key := "blobs/" + want.layers[0].descriptor.Digest.String()
	data := f.content[key].data
	f.once = map[string]http.HandlerFunc{
		"/v2/": reply(429, ""), "/token": reply(503, ""), "manifests/" + want.Digest: reply(429, ""),
		"manifests/v1": reply(200, string(f.content["manifests/v1"].data), "Content-Type", string(oci.manifest)),
		key: func(w http.ResponseWriter, r *http.Request) {
			f.token = "the first one expired"
			reply(200, string(data[:10]), "Content-Length", fmt.Sprint(len(data)))(w, r)
		},
	}
	c := f.client(t)
	for range 2 {
		got, err := c.Pull(t.Context(), ref, "arm64")
		check(t, err)
		if got.Digest != want.Digest || len(f.once) != 0 {
			t.Errorf("digest %s, unused answers %v", got.Digest, f.once)
		}
		delete(f.content, key)
	}
}

func TestPullFails(t *testing.T) {
	f := newFake(t)
	body := func(d v1.Descriptor) string { return string(f.content["manifests/"+d.Digest.String()].data) }
	amd := f.image(docker, "linux/amd64")
	amdIndex, emptyIndex := f.index(docker, amd), f.index(oci)
	chart := f.image(format{config: "application/x-chart"}, "linux/arm64")
	arm := f.image(docker, "linux/arm64", layer("a is 1"))
	f.index(docker, arm)
	first := f.pull(t).layers[0].descriptor
	const tag = "manifests/v1"
	for _, tc := range []struct {
		path   string
		answer http.HandlerFunc
		want   string
	}{
		{tag, reply(200, body(amd)), "for linux/amd64, not for linux/arm64"},
		{tag, reply(200, body(amdIndex)), "for linux/amd64, not for linux/arm64"},
		{tag, reply(200, body(emptyIndex)), "no platform"},
		{tag, reply(200, body(chart)), "not a container image"},
		{tag, reply(200, "<html>"), "text/html"},
		{tag, reply(200, `{"schemaVersion":1}`), "not an OCI or Docker v2"},
		{tag, reply(200, ""), "empty"},
		{tag, http.NotFound, "404"},
		{tag, reply(429, "", "Retry-After", "600"), "try again in 10m"},
		{tag, reply(200, body(arm), "Docker-Content-Digest", amd.Digest.String()), "was changed"},
		{tag, reply(200, strings.ReplaceAll(body(arm), `"size": `, `"size": 1`)), "the manifest says"},
		{"manifests/" + arm.Digest.String(), reply(200, body(arm)+" "), "was changed"},
		{"blobs/" + first.Digest.String(), reply(200, strings.Repeat("x", int(first.Size))), "was changed"},
		{"/v2/", http.NotFound, "not an image registry"},
		{"/token", reply(200, `{"refresh_token":"secret"}`), "no token"},
	} {
		f.once[tc.path] = tc.answer
		_, err := f.client(t).Pull(t.Context(), ref, "arm64")
		wantError(t, err, tc.want)
	}
}
