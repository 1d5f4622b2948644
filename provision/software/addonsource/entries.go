package addonsource

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/download"
)

// An index can have a hundred times the size of a chart. So a chart is first fetched from where the index
// listed it last, and the index is read only if that fails or the chart has changed.

func (f *fetcher) entryFile(a inventory.Addon) string {
	return filepath.Join(f.Entries, nameInBundle(a))
}

// remember keeps no address that may hold a token.
func (f *fetcher) remember(a inventory.Addon, e indexEntry) {
	if address := e.URLs[0]; f.Entries != "" && e.Digest != "" && strings.HasPrefix(address, "http") && address == withoutSecrets(address) {
		_ = os.MkdirAll(f.Entries, 0o700) // without the file, or with half of it, the index is read again
		_ = os.WriteFile(f.entryFile(a), []byte(bareSum(e.Digest)+" "+address), 0o600)
	}
}

// asLastListed returns an unpinned chart if it still has the remembered digest, or nil.
func (f *fetcher) asLastListed(ctx context.Context, a inventory.Addon, transport http.RoundTripper) []byte {
	if f.Entries == "" || a.SHA256 != "" {
		return nil
	}
	entry, _ := os.ReadFile(f.entryFile(a))
	sum, address, known := strings.Cut(string(entry), " ")
	if !known {
		return nil
	}
	reply, err := f.Downloads.Get(ctx, download.Request{URL: address, Transport: withinLimit{transport}})
	if err != nil || fmt.Sprintf("%x", sha256.Sum256(reply.Body)) != sum {
		return nil
	}
	return reply.Body
}
