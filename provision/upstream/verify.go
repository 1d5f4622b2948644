package upstream

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/download"
)

// verify checks a signature unless the operator skips it, and records which it was. name is
// one of inventory.Signed.
func (f *Fetcher) verify(from *bundle.Origin, name, url string, signer func() (string, error)) error {
	if f.skips(name) {
		from.SignatureSkipped = true
		return nil
	}
	by, err := signer()
	if err != nil {
		return unverified(name, url, err)
	}
	from.SignedBy = f.vouched(by)
	return nil
}

func (f *Fetcher) skips(name string) bool {
	return slices.ContainsFunc(f.settings.SkipSignatures, func(skipped string) bool {
		return strings.EqualFold(skipped, name) || strings.EqualFold(skipped, "all")
	})
}

// vouched keeps a private CA's word from reading like upstream's own signature.
func (f *Fetcher) vouched(signer string) string {
	if f.settings.Trust == "" {
		return signer
	}
	return signer + " (according to " + filepath.Base(f.settings.Trust) + ")"
}

// unverified offers the way round only for a wrong or missing signature, not for a failing server.
func unverified(name, url string, err error) error {
	failed, ofServer := errors.AsType[*download.Error](err)
	switch {
	case errors.Is(err, context.Canceled), ofServer && !download.IsNotFound(err):
		return err
	case ofServer:
		err = errors.New(failed.Error())
	}
	return fmt.Errorf("the signature of %s was not verified\nwhy: %w\n"+
		"run: use a server that has upstream's signatures (spec.software.mirror). To rely on the sum alone, "+
		"set spec.software.skipSignatures: [%s], or pass --skip-signatures %[3]s to bundle create", url, err, name)
}
