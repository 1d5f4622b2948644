package upstream

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/atomicfile"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

// cacheFormat must rise when a part of the same name gives other items.
const cacheFormat = 1

// CacheDir returns the directory of the cache. All of it can be deleted between runs.
func CacheDir() (string, error) {
	if dir := os.Getenv(EnvCache); dir != "" {
		return filepath.Abs(filepath.Join(dir, "software"))
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("no directory for downloads: %w; set %s", err, EnvCache)
	}
	return filepath.Join(dir, "ha-install", "software"), nil
}

// cache holds verified items by their sum, and the list of each part's items.
type cache struct {
	dir string
	// scope separates the lists by mirror and trust. What passed under weaker settings is
	// verified again.
	scope string
}

func (c cache) file(item bundle.Item) string { return filepath.Join(c.dir, "items", item.SHA256) }

func (c cache) list(key string) string {
	return filepath.Join(c.dir, "lists", c.scope, url.QueryEscape(key)+".json")
}

// sealed is the modification time of every item. Another time shows a change without hashing
// the whole cache at each run; uploads check the sum again.
var sealed = time.Unix(1e9, 0)

func (c cache) holds(items []bundle.Item) bool {
	return !slices.ContainsFunc(items, func(item bundle.Item) bool {
		info, err := os.Stat(c.file(item))
		return err != nil || info.Size() != item.Size || !info.ModTime().Equal(sealed)
	})
}

// store keeps what write writes, and returns item with its sum and size.
func (c cache) store(item bundle.Item, write func(io.Writer) error) (bundle.Item, error) {
	err := c.create(fs.FileMode(item.Mode), func(f *os.File) (name string, err error) {
		sum := sha256.New()
		if err := write(io.MultiWriter(f, sum)); err != nil {
			return "", err
		}
		item.SHA256 = hex.EncodeToString(sum.Sum(nil))
		item.Size, err = f.Seek(0, io.SeekCurrent)
		return c.file(item), err
	})
	if err != nil {
		return item, err
	}
	return item, os.Chtimes(c.file(item), sealed, sealed)
}

func (c cache) storeFile(item bundle.Item, file string) ([]bundle.Item, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	item, err = c.store(item, copying(f))
	return []bundle.Item{item}, err
}

func copying(r io.Reader) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	}
}

// create writes a file atomically, under the name that write returns.
func (c cache) create(mode fs.FileMode, write func(*os.File) (string, error)) error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return fmt.Errorf("%w; %s moves the cache", err, EnvCache)
	}
	f, err := atomicfile.Draft(c.dir)
	if err != nil {
		return fmt.Errorf("%w; %s moves the cache", err, EnvCache)
	}
	defer atomicfile.Discard(f)
	name, err := write(f)
	if err := errors.Join(err, f.Chmod(mode)); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return atomicfile.Commit(f, name)
}

func remember[T any](c cache, key string, list []T) error {
	return c.create(0o644, func(f *os.File) (string, error) { return c.list(key), json.NewEncoder(f).Encode(list) })
}

// recall returns nil for a list that is missing or damaged.
func recall[T any](c cache, key string) (list []T, age time.Duration) {
	info, err := os.Stat(c.list(key))
	if err != nil {
		return nil, 0
	}
	if data, err := os.ReadFile(c.list(key)); err != nil || json.Unmarshal(data, &list) != nil {
		return nil, 0
	}
	return list, time.Since(info.ModTime())
}

// Cached is one download in the cache.
type Cached struct {
	Name     string `json:"name"`
	Arch     string `json:"arch"`
	Bytes    int64  `json:"bytes"`
	Proof    string `json:"proof"`
	Complete bool   `json:"complete"` // its files are there and unchanged
	Current  bool   `json:"current"`  // it was verified under this fetcher's mirrors and trust
}

// Cached lists the cache. It contacts no server.
func (f *Fetcher) Cached() ([]Cached, error) {
	lists, err := fs.Glob(os.DirFS(f.cache.dir), "lists/*/*.json")
	all := []Cached{}
	for _, file := range lists {
		c := cache{dir: f.cache.dir, scope: filepath.Base(filepath.Dir(file))}
		key, _ := url.QueryUnescape(strings.TrimSuffix(filepath.Base(file), ".json"))
		items, _ := recall[bundle.Item](c, key)
		space := strings.LastIndex(key, " ")
		if len(items) == 0 || space < 0 { // the names of a release's images, or a damaged list
			continue
		}
		entry := Cached{Name: key[:space], Arch: key[space+1:], Proof: Proof(items[0].Origin), Complete: c.holds(items), Current: c.scope == f.cache.scope}
		for _, item := range items {
			entry.Bytes += item.Size
		}
		all = append(all, entry)
	}
	return all, err
}
