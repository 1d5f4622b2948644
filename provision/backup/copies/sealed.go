package copies

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"regexp"
	"slices"
	"strconv"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/ha-install/ha-install/provision/backup"
)

// A sealed copy has two files in place of snapshot.db:
//
//	snapshot.UPLOAD.db.zst.age   snapshot.db, compressed with zstd and then encrypted with age
//	sealed.UPLOAD.json           its receipt, written after it was read back and before the manifest
//
// age's output differs each time, and two masters may send one backup at once. So each upload has names of its own.
// UPLOAD is a number above all that were there, and a random text. The highest upload with a receipt is the copy, and a
// sender deletes only lower ones, so no order of events leaves none.
var (
	sealedName  = regexp.MustCompile(`^snapshot\.(\d{6}-[0-9a-f]{8})\.db\.zst\.age$`)
	receiptName = regexp.MustCompile(`^sealed\.(\d{6}-[0-9a-f]{8})\.json$`)
)

func sealedFile(upload string) string { return "snapshot." + upload + ".db.zst.age" }

func receiptFile(upload string) string { return "sealed." + upload + ".json" }

// uploadOf returns the upload of a file that has one of these forms, or "".
func uploadOf(file string, forms ...*regexp.Regexp) string {
	for _, form := range forms {
		if match := form.FindStringSubmatch(file); match != nil {
			return match[1]
		}
	}
	return ""
}

// highestUpload is the highest of uploadOf in a directory.
func highestUpload(sizes map[string]int64, forms ...*regexp.Regexp) (highest string) {
	for file := range sizes {
		highest = max(highest, uploadOf(file, forms...))
	}
	return highest
}

func nextUpload(sizes map[string]int64) string {
	number, _ := strconv.Atoi(cmp.Or(highestUpload(sizes, sealedName, receiptName), "000000")[:6]) // the forms allow only digits
	var random [4]byte
	rand.Read(random[:])
	return fmt.Sprintf("%06d-%x", number+1, random)
}

// isOurs reports whether a copy may have a file of that name.
func isOurs(file string) bool {
	return slices.Contains(backup.Files(), file) || uploadOf(file, sealedName, receiptName) != ""
}

// inOrderOfRemoval returns our files, with those last that say whose copy it is. The next pruning then finds
// an interrupted removal as an incomplete copy, and finishes it.
func inOrderOfRemoval(files []string) []string {
	var data, records []string
	for _, file := range slices.Sorted(slices.Values(files)) {
		if file == backup.ManifestFile || receiptName.MatchString(file) {
			records = append(records, file)
		} else if isOurs(file) {
			data = append(data, file)
		}
	}
	return append(data, records...)
}

const receiptVersion = 1

// receipt describes a sealed snapshot, so that anybody can check it without an identity.
type receipt struct {
	Version int    `json:"version"`
	Bytes   int64  `json:"bytes"`
	SHA256  string `json:"sha256"`
	// HeadSHA256 covers the first headBytes. age cannot tell a damaged header from a wrong identity.
	HeadSHA256 string `json:"headSHA256"`
	// Of says whose copy it is when the manifest is lost.
	Of backup.Manifest `json:"of"`
}

// headBytes holds the header for about forty post-quantum recipients.
const headBytes = 64 << 10

func parseReceipt(data []byte) (*receipt, error) {
	var r receipt
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("it cannot be read: %w", err)
	}
	if r.Version != receiptVersion {
		return nil, fmt.Errorf("it has version %d, and this release reads version %d", r.Version, receiptVersion)
	}
	return &r, nil
}

// check reads a sealed snapshot, and compares it with the receipt.
func (r *receipt) check(sealed io.Reader) error {
	var got summer
	if _, err := io.Copy(&got, io.LimitReader(sealed, r.Bytes+1)); err != nil {
		return err
	}
	if got.bytes != r.Bytes || got.sum() != r.SHA256 {
		return fmt.Errorf("%d bytes of SHA-256 %.12s, want %d of %.12s", got.bytes, got.sum(), r.Bytes, r.SHA256)
	}
	return nil
}

// summer is a writer that measures a stream. The zero value is ready.
type summer struct {
	bytes int64
	head  []byte
	hash  hash.Hash
}

func (s *summer) Write(p []byte) (int, error) {
	if s.hash == nil {
		s.hash = sha256.New()
	}
	s.bytes += int64(len(p))
	s.head = append(s.head, p[:min(len(p), headBytes-len(s.head))]...)
	return s.hash.Write(p)
}

func (s *summer) sum() string {
	if s.hash == nil {
		return sumOf(nil)
	}
	return hex.EncodeToString(s.hash.Sum(nil))
}

func sumOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// window bounds zstd's memory at both ends.
const window = 4 << 20

// sealedParts returns the sealed form of a plain snapshot, and its receipt. Write the snapshot first.
func sealedParts(plain part, m backup.Manifest, seal backup.Seal, upload string) (snapshot, itsReceipt part) {
	r := &receipt{Version: receiptVersion, Of: m}
	snapshot = part{name: sealedFile(upload), check: r.check, write: func(w io.Writer) error {
		var sent summer
		err := writeSealed(io.MultiWriter(w, &sent), seal, plain.write)
		r.Bytes, r.SHA256, r.HeadSHA256 = sent.bytes, sent.sum(), sumOf(sent.head)
		return err
	}}
	return snapshot, smallPart(receiptFile(upload), func() ([]byte, error) {
		data, err := json.MarshalIndent(r, "", "  ")
		return append(data, '\n'), err
	})
}

func writeSealed(w io.Writer, seal backup.Seal, write func(io.Writer) error) error {
	encrypted, err := seal.Encrypt(w)
	if err != nil {
		return err
	}
	// One thread, because etcd runs beside it.
	packed, err := zstd.NewWriter(encrypted, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window))
	if err != nil {
		return err
	}
	if err := write(packed); err != nil {
		return err
	}
	if err := packed.Close(); err != nil {
		return err
	}
	return encrypted.Close()
}

// ErrNoIdentity means that none of the given identities opens a sealed copy. The copy may well be intact.
var ErrNoIdentity = errors.New("the copy is encrypted, and no identity on this machine opens it")

// unseal returns the plain form of a sealed snapshot. r is nil if the receipt is lost.
func unseal(sealed io.Reader, r *receipt, by []age.Identity) (io.ReadCloser, error) {
	buffered := bufio.NewReaderSize(sealed, headBytes)
	head, _ := buffered.Peek(headBytes) // a short or failed read fails below
	headDamaged := r != nil && sumOf(head) != r.HeadSHA256
	packed, err := age.Decrypt(buffered, by...)
	locked := len(by) == 0 || errors.As(err, new(*age.NoIdentityMatchError))
	switch {
	case err != nil && headDamaged:
		return nil, errors.New("its beginning differs from what was sent")
	case locked:
		return nil, fmt.Errorf("%w\nrun: the same command with --identity FILE, the age identity of the cluster or of one of its recipients, "+
			"or with --passphrase-file FILE if the backup was taken with one", ErrNoIdentity)
	case err != nil:
		return nil, err
	}
	plain, err := zstd.NewReader(packed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window))
	if err != nil {
		return nil, err
	}
	return plain.IOReadCloser(), nil
}
