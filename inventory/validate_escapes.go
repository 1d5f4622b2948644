package inventory

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// escapedCharacters reports line breaks and control characters that a URL hides behind "%". The
// decoder rejects the plain ones. These URLs are taken apart, and their parts reach files and commands.
func (v *validator) escapedCharacters() {
	v.noEscapedControl("spec.software.mirror.images", v.c.Spec.Software.Mirror.Images)
	for i, c := range v.c.Spec.Backup.Copies {
		v.noEscapedControl(fmt.Sprintf("spec.backup.copies[%d].to", i), c.To)
	}
}

func (v *validator) noEscapedControl(path, address string) {
	plain, err := url.PathUnescape(address)
	if err == nil && (strings.ContainsAny(plain, "\t\r\n") || usertext.Control(plain) != "") {
		v.err(path, "the URL contains an escaped line break or control character", "remove it")
	}
}
