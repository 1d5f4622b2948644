package usertext

import (
	"errors"
	"testing"
)

func TestRefuseSOPS(t *testing.T) {
	const sum = "ENC[AES256_GCM,data:AAAA,iv:AAAA,tag:AAAA,type:str]"
	for text, encrypted := range map[string]bool{
		"a: " + sum + "\nsops:\n    mac: " + sum + "\n":           true,
		"a: " + sum + "\r\nsops:\r\n    mac: " + sum + "\r\n":     true,
		`{"data":"` + sum + `","sops":{"mac":"` + sum + `"}}`:     true,
		"[sops]\nmac         = " + sum + "\n":                     true,
		"A=" + sum + "\nsops_mac=" + sum + "\n":                   true,
		"example: " + sum + "\n":                                  false,
		"hmac: " + sum + "\n":                                     false,
		"kind: SopsSecret\nspec: {}\nsops:\n  mac: " + sum + "\n": false,
	} {
		if err := RefuseSOPS("f", []byte(text)); errors.Is(err, ErrSOPS) != encrypted {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
