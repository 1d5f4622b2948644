package sim

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

const (
	// Ballast is a file that a test puts on a master. Its member's snapshots then hold the file's content as one more value.
	Ballast = "/sim/ballast"
	// KeptDir holds the backups before a change.
	KeptDir = "/var/lib/ha-install/before-change"
	// streamPiece is the number of bytes between two points at which a snapshot's transfer can be cut.
	streamPiece = 256 << 10
)

func (h *Host) ballast() []snapdb.Object {
	if f, there := h.Files[Ballast]; there {
		return []snapdb.Object{{Key: []byte("/ballast"), Value: f.Content}}
	}
	return nil
}

// KeptBackups returns the backups in KeptDir on any host, as CLUSTER/NAME.
func (w *World) KeptBackups() (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hosts {
		for _, p := range h.under(KeptDir) {
			if path.Base(p) == backup.ManifestFile && backup.IsName(path.Base(path.Dir(p))) {
				names = append(names, strings.TrimPrefix(path.Dir(p), KeptDir+"/"))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (h *Host) hasPerl() bool { return !h.Minimal || h.Packages["keepalived"] == installed }

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	return n
}

func gzipped(data []byte) []byte {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed) // the level is valid, and a buffer takes every write
	_, _ = w.Write(data)
	_ = w.Close()
	return out.Bytes()
}

// writeAt continues a file. It replaces the content, which other files and worlds may share.
func (h *Host) writeAt(file string, offset int, data []byte) {
	old := h.Files[file].Content
	h.Files[file] = File{0o600, slices.Concat(old[:offset], data, old[min(offset+len(data), len(old)):])}
}

// SnapshotFiles imitates ferry.sh on a host that has gzip and no zstd. It does not encrypt, and no directory expires.
func (h *Host) SnapshotFiles(args []string) ([]byte, error) {
	fail := func(code int, why string) ([]byte, error) { return nil, h.failure(args[:1], code, why) }
	switch verb, a := args[0], args[1:]; verb {
	case "save":
		if a[3] != "0" && len(h.under(path.Dir(a[2]))) > 0 {
			return fail(47, "another run uses it")
		}
		h.remove(path.Dir(a[2]))
		if m := h.serving(); m == nil || m.learner {
			return fail(1, "etcdctl: connection refused")
		}
		h.Files[a[2]] = File{0o600, h.database()}
		return fmt.Appendln(nil, len(h.Files[a[2]].Content)), nil
	case "begin":
		if part, there := h.Files[a[0]+".part"]; !there || len(part.Content) > number(a[1]) {
			h.Put(a[0]+".part", 0o600, "")
		}
		return fmt.Appendln(nil, len(h.Files[a[0]+".part"].Content), "gzip"), nil
	case "seal":
		return h.sealPiece(a[0], number(a[1]), number(a[2]), a[5:])
	case "unseal":
		plain, err := gzip.NewReader(bytes.NewReader(h.Files[a[0]+".piece"].Content))
		if err != nil {
			return fail(1, err.Error())
		}
		data, err := io.ReadAll(plain)
		h.writeAt(a[0]+".part", number(a[1]), data)
		delete(h.Files, a[0]+".piece")
		return nil, err
	case "accept":
		return nil, h.acceptFile(a[0], a[1])
	case "link":
		f, there := h.Files[a[0]]
		if !there {
			return fail(1, a[0]+": No such file or directory")
		}
		h.Files[a[1]+".part"] = f
		return nil, h.acceptFile(a[1], a[2])
	case "commit":
		if len(h.under(a[1])) > 0 {
			return fail(1, "Directory not empty")
		}
		h.Rename(a[0], a[1])
		return nil, nil
	case "remove":
		for _, p := range a {
			h.remove(p)
		}
		return nil, nil
	}
	return nil, h.unknown(args)
}

func (h *Host) sealPiece(file string, offset, length int, delivered []string) ([]byte, error) {
	f, there := h.Files[file]
	if !there || !h.serves() {
		return nil, h.failure([]string{"seal"}, 1, "No such file or directory")
	}
	for _, sum := range delivered {
		delete(h.Files, sharedDir+"/"+sum)
	}
	size := len(f.Content)
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	h.w.seals++
	w.Comment = strconv.Itoa(h.w.seals) // the real salt makes each piece differ, too
	_, _ = w.Write(f.Content[min(offset, size):min(offset+length, size)])
	_ = w.Close()
	piece := File{0o600, out.Bytes()}
	h.Files[sharedDir+"/"+piece.sum()] = piece
	h.Put(sharedDir+"/links/"+piece.sum(), 0o600, sharedDir+"/"+piece.sum())
	return fmt.Appendln(nil, piece.sum(), len(piece.Content), "gzip"), nil
}

func (h *Host) acceptFile(file, sum string) error {
	part := h.Files[file+".part"]
	delete(h.Files, file+".piece")
	delete(h.Files, file+".part")
	if sum != "" && part.sum() != sum {
		return h.failure([]string{"accept"}, 43, file+" arrived with a wrong checksum")
	}
	h.Files[file] = part
	return nil
}

// SnapshotStream imitates send and receive of ferry.sh. Each piece is a call, so that a transfer can be cut.
func (h *Host) SnapshotStream(args []string, in io.Reader, out io.Writer) error {
	piece := func(writes bool, do func() error) error {
		if h.lostNow() {
			return h.unreachable()
		}
		return h.served(context.Background(), "bash ... "+args[0]+" piece", writes, do)
	}
	file, offset := args[1], number(args[2])
	if args[0] == "send" {
		var packed []byte
		for i := 0; i == 0 || i < len(packed); i += streamPiece {
			err := piece(false, func() error {
				f, there := h.Files[file]
				if !there {
					return h.failure(args[:1], 1, file+": No such file or directory")
				}
				if i == 0 {
					packed = gzipped(f.Content[min(offset, len(f.Content)):])
				}
				return nil
			})
			if err == nil {
				_, err = out.Write(packed[i:min(i+streamPiece, len(packed))])
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	plain, err := gzip.NewReader(in)
	for err == nil {
		var data bytes.Buffer
		_, err = io.CopyN(&data, plain, streamPiece)
		if err := piece(true, func() error { h.writeAt(file+".part", offset, data.Bytes()); return nil }); err != nil {
			return err
		}
		offset += data.Len()
	}
	if !errors.Is(err, io.EOF) {
		return h.failure(args[:1], 1, "gzip: "+err.Error())
	}
	return nil
}

func (h *Host) lostNow() bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.off || h.lost()
}

// SurveySnapshots imitates survey.sh.
func (h *Host) SurveySnapshots(args []string) ([]byte, error) {
	out := fmt.Appendln(nil, "space", 30<<20-h.Filled, 40<<20)
	if !h.NoEtcdutl { // both tools come in one archive
		out = fmt.Appendln(out, "tool etcdctl")
	}
	if h.hasPerl() {
		out = fmt.Appendln(out, "tool perl")
	}
	paths := map[string]bool{}
	for _, p := range h.under(args[0]) {
		if path.Ext(p) == ".db" {
			paths[p] = true
		}
	}
	for _, store := range args[1:] {
		for _, p := range h.under(store) {
			name, below, _ := strings.Cut(strings.TrimPrefix(p, store+"/"), "/")
			if below != "" && (backup.IsName(name) || backup.IsDraftName(name)) {
				paths[path.Join(store, name)] = true
			}
			if backup.IsName(name) && (below == backup.SnapshotFile || below == backup.KeysFile) {
				out = fmt.Appendln(out, "size", len(h.Files[p].Content), p)
			}
			if backup.IsName(name) && below == backup.ManifestFile || strings.HasSuffix(name, "Z.run") {
				out = fmt.Appendln(out, "file", base64.StdEncoding.EncodeToString(h.Files[p].Content), p)
			}
		}
	}
	for _, p := range slices.Sorted(maps.Keys(paths)) {
		out = fmt.Appendln(out, "path", p)
	}
	return out, nil
}

// InspectSnapshot imitates inspect.sh with the product's own reader. It prints all Secrets, and not a sample.
func (h *Host) InspectSnapshot(args []string) ([]byte, error) {
	f := h.Files[args[0]]
	end := len(f.Content) - sha256.Size
	if end < 0 {
		return []byte("size 0\n"), nil
	}
	if !h.hasPerl() {
		return nil, h.failure([]string{"inspect"}, 127, "perl: not found")
	}
	if args[1] == "revisions" {
		return h.listRevisions(f.Content)
	}
	out := fmt.Appendf(nil, "size %d\ntrailer %x\nfile %s\ndatabase %x\n", len(f.Content), f.Content[end:], f.sum(), sha256.Sum256(f.Content[:end]))
	file := filepath.Join(h.w.t.TempDir(), "db")
	if err := os.WriteFile(file, f.Content, 0o600); err != nil {
		return nil, err
	}
	c, _, err := backup.Inspect(context.Background(), file, nil)
	if err != nil {
		return fmt.Appendln(out, "damage", err), nil
	}
	out = fmt.Appendf(out, "revision %d\nrecords %d\nkeys %d\ncompacted %d\n", c.Revision, c.Records, c.Keys, c.Compacted)
	for _, id := range c.Members {
		out = fmt.Appendln(out, "member", id)
	}
	for _, name := range c.EncryptedWith {
		out = fmt.Appendln(out, "encrypted", name)
	}
	if c.Trial {
		out = fmt.Appendln(out, "trial")
	}
	records, err := backup.Records(file, func(string) bool { return args[1] == "records" })
	for key, value := range records {
		if strings.Contains(key, "/secrets/") {
			out = fmt.Appendf(out, "record %x %x\n", key, value)
		} else if strings.Contains(key, "/minions/") || strings.HasSuffix(key, backup.KubeadmConfigKey) || strings.HasSuffix(key, backup.TrialKey) {
			out = fmt.Appendf(out, "record %x\n", key)
		}
	}
	return out, err
}
