package upstream

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/download"
)

// CheckOK is the status of a download without a mismatch.
const CheckOK = "ok"

// Checked is the result for one download.
type Checked struct {
	Name string `json:"name"`
	Arch string `json:"arch"`
	// Status is "ok", "missing", "unsigned", "wrong-signature", "differs" (from its pin) or "failed".
	Status string `json:"status"`
	Detail string `json:"detail"` // what verified it, or what is wrong
}

// Check downloads and verifies all of the requests into a temporary cache, and goes on after
// every failure. advice says what to do about signatures, if any is absent or wrong.
func (f *Fetcher) Check(ctx context.Context, requests []Request) (results []Checked, advice string, err error) {
	defer f.progress.clear()
	if err := os.MkdirAll(f.cache.dir, 0o700); err != nil {
		return nil, "", err
	}
	dir, err := os.MkdirTemp(f.cache.dir, "check-")
	if err != nil {
		return nil, "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	fresh := *f
	fresh.useCache(cache{dir: dir})
	var problems signatureProblems
	for _, r := range requests {
		for _, arch := range r.Architectures {
			f.progress.say(fmt.Sprintf("checking Kubernetes %s for linux/%s", r.Kubernetes, arch))
			if results = fresh.checkNew(ctx, r, arch, results, &problems); ctx.Err() != nil {
				return nil, "", ctx.Err()
			}
		}
	}
	if report := problems.report(f.settings.SkipSignatures); report != nil {
		advice = report.Error()
	}
	return results, advice, nil
}

// checkNew adds the results of the parts that have none yet.
func (f *Fetcher) checkNew(ctx context.Context, r Request, arch string, results []Checked, problems *signatureProblems) []Checked {
	var warned sync.Map // by the image as it was fetched
	f.warn = func(text string) { warned.Store(strings.Fields(text)[0], text) }
	parts, err := f.catalog(ctx, r, arch)
	if err != nil {
		results = append(results, failedCheck("the list of images of "+r.Kubernetes, arch, err))
	}
	parts = slices.DeleteFunc(parts, func(p part) bool {
		return slices.ContainsFunc(results, func(c Checked) bool { return c.Name == p.name && c.Arch == arch })
	})
	more := make([]Checked, len(parts))
	parallel.Range(parts, func(i int, p part) {
		items, err := f.fetchPart(ctx, arch, p)
		if problems.add(err); err != nil {
			more[i] = failedCheck(p.name, arch, err)
			return
		}
		from := items[0].Origin
		more[i] = Checked{Name: p.name, Arch: arch, Status: CheckOK, Detail: Proof(from)}
		if text, found := warned.Load(f.shown(from.URL)); found {
			more[i].Status, more[i].Detail = "differs", fmt.Sprint(text)
		} else if err := f.compareTag(ctx, from); err != nil {
			more[i].Status, more[i].Detail = "differs", err.Error()
		}
	})
	return append(results, more...)
}

// compareTag fails if upstream's tag no longer points to its pin. Runs do not notice that.
func (f *Fetcher) compareTag(ctx context.Context, from bundle.Origin) error {
	pinned := f.pins[from.URL]
	if pinned == nil || from.Mirror != "" || strings.Contains(from.URL, "://") {
		return nil
	}
	digest, err := f.images.Digest(ctx, from.URL)
	if err == nil && digest != pinned[0] {
		err = fmt.Errorf("the tag points to %s, not to the pinned %s", digest, pinned[0])
	}
	return err
}

func failedCheck(name, arch string, err error) Checked {
	c := Checked{Name: name, Arch: arch, Status: "failed"}
	c.Detail, _, _ = strings.Cut(err.Error(), "\n")
	switch problem, is := errors.AsType[*signatureError](err); {
	case is && problem.absent:
		c.Status = "unsigned"
	case is:
		c.Status = "wrong-signature"
	case download.IsNotFound(err):
		c.Status = "missing"
	}
	return c
}

// Proof says in a few words what a download was verified by.
func Proof(o bundle.Origin) string {
	switch {
	case o.SignatureSkipped:
		return "signature skipped"
	case o.SignedBy != "":
		return "signed by " + o.SignedBy
	case IsPinned(o):
		return "pinned digest"
	}
	return "sum only"
}
