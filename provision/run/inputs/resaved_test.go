package inputs

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/resaved"
)

func TestResavedManifests(t *testing.T) {
	t.Parallel()
	const object = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\ndata: {text: \"“é\u00a0”\"}\n"
	const asJSON = `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}` + "\n"
	for _, plain := range []string{object + "---\n" + object, asJSON + asJSON} {
		want, _ := kube.Decode([]byte(plain))
		for form, text := range resaved.Saved(plain) {
			if got, err := readCNIManifest(new(session.Session), resaved.File(t, text)); err != nil || len(got) != 2 || !cmp.Equal(want, got) {
				t.Errorf("%s: %d objects, %v", form, len(got), err)
			}
		}
	}
}
