package upstream

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/signature"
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
	from.SignedBy = by
	return nil
}

func (f *Fetcher) skips(name string) bool {
	return slices.ContainsFunc(f.settings.SkipSignatures, func(skipped string) bool {
		return strings.EqualFold(skipped, name) || strings.EqualFold(skipped, "all")
	})
}

// vouch runs a check with the trusted signers, and then with the extra ones. It returns the signer.
func (f *Fetcher) vouch(check func(*signature.Trust) (string, error)) (string, error) {
	by, err := check(f.trust)
	if err == nil {
		return accordingTo(by, f.settings.Trust), nil
	}
	if f.extra != nil {
		if by, err := check(f.extra); err == nil {
			return accordingTo(by, f.settings.ExtraTrust), nil
		}
	}
	return "", err
}

// accordingTo keeps a private CA's word from reading like upstream's own signature.
func accordingTo(signer, file string) string {
	if file == "" {
		return signer
	}
	return signer + " (according to " + filepath.Base(file) + ")"
}

var errNoSignature = errors.New("the registry has no signature for it")

// signatureError is a download whose signature is absent or wrong.
type signatureError struct {
	name, url string // name is one of inventory.Signed
	absent    bool
	cause     error
}

func (e *signatureError) Error() string {
	if e.absent {
		return fmt.Sprintf("%s has no signature: %v", e.url, e.cause)
	}
	return fmt.Sprintf("the signature of %s was not verified: %v", e.url, e.cause)
}

// unverified tells an absent signature from a wrong one. A failing server is neither.
func unverified(name, url string, err error) error {
	failed, ofServer := errors.AsType[*download.Error](err)
	switch {
	case errors.Is(err, context.Canceled), ofServer && !download.IsNotFound(err):
		return err
	case ofServer:
		err = errors.New(failed.Error())
	}
	absent := ofServer || errors.Is(err, errNoSignature) || errors.Is(err, signature.ErrNotClearSigned) || errors.Is(err, distribution.ErrUnsigned)
	return &signatureError{name: name, url: url, absent: absent, cause: err}
}

// signatureProblems collects the signature errors of a run. It is safe for concurrent use.
type signatureProblems struct {
	mu   sync.Mutex
	list []error
}

// add keeps err if it is a signature error, and reports whether it was.
func (p *signatureProblems) add(err error) bool {
	is := errors.As(err, new(*signatureError))
	if is {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.list = append(p.list, err)
	}
	return is
}

// report returns one error for all problems, or nil. Its lines to paste keep what is already skipped.
func (p *signatureProblems) report(skipped []string) error {
	var text []string
	for _, absent := range []bool{true, false} {
		var lines, names []string
		for _, err := range p.list {
			if e, _ := errors.AsType[*signatureError](err); e.absent == absent {
				lines, names = append(lines, err.Error()), append(names, e.name)
			}
		}
		if lines != nil {
			skipped = sortedSet(slices.Concat(skipped, names))
			text = append(append(text, sortedSet(lines)...), signatureAdvice(absent, skipped))
		}
	}
	if text == nil {
		return nil
	}
	return errors.New(strings.Join(text, "\n"))
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

func signatureAdvice(absent bool, skip []string) string {
	paste := fmt.Sprintf("spec.software.skipSignatures: [%s], or pass --skip-signatures %s to bundle create", strings.Join(skip, ", "), strings.Join(skip, ","))
	if absent {
		return "why: upstream sometimes publishes signatures late or never, and a mirror may have dropped them\n" +
			"run: choose another patch, or a server that has the signatures (spec.software.mirror). To rely on the sums alone, set " + paste
	}
	return "why: the content was changed, or upstream has a new key that this ha-install does not know\n" +
		"run: use a newer ha-install, or add the new key to spec.software.extraTrust. Only if you have verified the content yourself, set " + paste
}
