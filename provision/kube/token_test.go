package kube

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	bootstraputil "k8s.io/cluster-bootstrap/token/util"
)

func TestTokenIsWhatKubeadmAccepts(t *testing.T) {
	api, client := newAPI(t)
	letters := map[rune]int{}
	for range 50 {
		token, err := client.CreateToken(t.Context(), 20*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if !bootstraputil.IsValidBootstrapToken(token) {
			t.Errorf("kubeadm does not take %q for a token", token)
		}
		for _, r := range token {
			letters[r]++
		}
	}
	if n := len(api.Names("secrets")); n != 50 {
		t.Errorf("%d different tokens of 50", n)
	}
	if len(letters) < 30 { // 36 and the dot; 1100 draws miss few
		t.Errorf("only %d letters are used: %v", len(letters), slices.Sorted(maps.Keys(letters)))
	}
}

func TestTokenIsShortLivedAndOnlyAuthenticates(t *testing.T) {
	api, client := newAPI(t)
	token, err := client.CreateToken(t.Context(), 20*time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	id, secret, _ := strings.Cut(token, ".")
	var s corev1.Secret
	data, err := json.Marshal(api.Get("secrets", "kube-system", "bootstrap-token-"+id))
	if err != nil || json.Unmarshal(data, &s) != nil {
		t.Fatal(err)
	}
	expires, err := time.Parse(time.RFC3339, string(s.Data["expiration"]))
	if left := time.Until(expires); err != nil || left > 20*time.Minute || left < 19*time.Minute {
		t.Errorf("expires in %s, %v", left, err)
	}
	delete(s.Data, "expiration")
	got := map[string]string{"type": string(s.Type)}
	for k, v := range s.Data {
		got[k] = string(v)
	}
	want := map[string]string{
		"type": "bootstrap.kubernetes.io/token", "token-id": id, "token-secret": secret, "usage-bootstrap-authentication": "true",
		"auth-extra-groups": "system:bootstrappers:kubeadm:default-node-token", "description": "made by ha-install for one join",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("secret (-want +got):\n%s", diff)
	}
	for range 2 { // the second time it is gone already
		if err := client.DeleteToken(t.Context(), token); err != nil {
			t.Error(err)
		}
	}
}

func TestDeleteTokensLeavesOtherSecrets(t *testing.T) {
	api, client := newAPI(t)
	for range 3 {
		if _, err := client.CreateToken(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	api.Set("secrets", "kube-system", "mine", corev1.Secret{Type: corev1.SecretTypeOpaque})
	if n, err := client.CountTokens(t.Context()); n != 3 || err != nil {
		t.Errorf("counted %d, %v", n, err)
	}
	if err := client.DeleteTokens(t.Context()); err != nil {
		t.Fatal(err)
	}
	if names := api.Names("secrets"); !slices.Equal(names, []string{"kube-system/mine"}) {
		t.Errorf("left: %q", names)
	}
}
