package backup

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/templates"
)

// SealFor builds a Seal from age recipients ("age1...") and a file with one per
// line, or from the passphrase on a file's first line. age cannot combine a
// passphrase with recipients. Empty file names are ignored.
func SealFor(recipients []string, recipientsFile, passphraseFile string) (Seal, error) {
	var s Seal
	for i, r := range recipients {
		if err := s.add(strings.TrimSpace(r)); err != nil { // not quoted: it may be a secret key by mistake
			return Seal{}, fmt.Errorf("recipient number %d is not an age recipient (age1...): %w", i+1, err)
		}
	}
	if recipientsFile != "" {
		data, err := usertext.ReadFile(recipientsFile, usertext.Lines)
		if err != nil {
			return Seal{}, err
		}
		if err := s.add(string(data)); err != nil {
			return Seal{}, fmt.Errorf("%s: %w", recipientsFile, err)
		}
	}
	if passphraseFile == "" {
		return s, nil
	}
	if !s.None() {
		return Seal{}, errors.New("a passphrase cannot be combined with recipients: age allows only one or the other")
	}
	phrases, err := readPassphrase(passphraseFile)
	if err != nil {
		return Seal{}, err
	}
	r, err := age.NewScryptRecipient(phrases[0])
	if err != nil {
		return Seal{}, err
	}
	return Seal{recipients: []age.Recipient{r}, names: []string{sealedForPassphrase}}, nil
}

// add parses recipients, one per line.
func (s *Seal) add(text string) error {
	found, err := age.ParseRecipients(strings.NewReader(text)) //nolint:staticcheck // classic keys must go on working
	if err != nil {
		return explainKeys(err, text, "AGE-SECRET-KEY-", "this is a secret key; age-keygen -y prints its recipient")
	}
	for _, r := range found {
		name, ok := r.(fmt.Stringer)
		if !ok {
			return fmt.Errorf("a recipient of the kind %T has no name", r)
		}
		if name.String() != ExampleRecipient {
			s.recipients, s.names = append(s.recipients, r), append(s.names, name.String())
		}
	}
	return nil
}

// explainKeys adds the likely cause to an age error, which gives little more than
// the line number. If a line starts with otherHalf, the cause is mixedUp.
func explainKeys(err error, text, otherHalf, mixedUp string) error {
	for line := range strings.Lines(text) {
		switch what := usertext.Lookalike(line); {
		case strings.HasPrefix(line, "#"):
		case what != "":
			return fmt.Errorf("%w: the key contains %s", err, what)
		case strings.HasPrefix(line, otherHalf):
			return fmt.Errorf("%w: %s", err, mixedUp)
		}
	}
	return fmt.Errorf("%w; want one complete age-keygen key per line, without quotation marks or other text", err)
}

// readPassphrase returns the passphrase of a file, then other readings that may
// open a backup: the line's raw bytes and the line as UTF-16, which earlier releases
// sealed with, and the line without the spaces that pasting adds. With an error,
// the file is unfit for sealing, but its other readings are still returned.
func readPassphrase(file string) ([]string, error) {
	data, err := usertext.KeyLimit.ReadFile(file)
	if err != nil {
		return nil, err
	}
	raw, _, _ := strings.Cut(string(data), "\n")
	raw = strings.TrimSuffix(raw, "\r")
	line, err := usertext.FirstLine(data)
	if err == nil && line == "" {
		err = errors.New("its first line, the passphrase, is empty")
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", file, err)
	}
	wide := usertext.FirstLineAsUTF16(data)
	var phrases []string
	for _, p := range []string{line, wide, raw, strings.TrimSpace(line), strings.TrimSpace(wide)} {
		if p != "" && !slices.Contains(phrases, p) { // each costs a run of scrypt
			phrases = append(phrases, p)
		}
	}
	redact.Add(phrases...)
	return phrases, err
}

var secretKey = regexp.MustCompile(`(?i)AGE-SECRET-KEY-\S+`)

// LoadIdentities loads the identities that decrypt key archives, from an age identity
// file and a passphrase file. Empty file names are ignored.
func LoadIdentities(identityFile, passphraseFile string) ([]age.Identity, error) {
	var all []age.Identity
	if identityFile != "" {
		text, err := usertext.ReadFile(identityFile, usertext.Lines)
		if err != nil {
			return nil, err
		}
		redact.Add(secretKey.FindAllString(string(text), -1)...)
		if all, err = age.ParseIdentities(bytes.NewReader(text)); err != nil {
			err = explainKeys(err, string(text), "age1", "this is a public key; want the secret one that age-keygen wrote")
			return nil, fmt.Errorf("%s: no age identities: %w", identityFile, err)
		}
	}
	if passphraseFile == "" {
		return all, nil
	}
	phrases, err := readPassphrase(passphraseFile)
	if len(phrases) == 0 {
		return nil, err
	}
	for _, phrase := range phrases {
		id, err := age.NewScryptIdentity(phrase)
		if err != nil {
			return nil, err
		}
		id.SetMaxWorkFactor(workFactor) // each step doubles the memory used before authentication
		all = append(all, id)
	}
	return all, nil
}

// WriteKeys adds the key files to the draft as an archive, encrypted in memory, and with them the Seal's identity.
// Entries use their host paths without the leading slash.
func (d *Draft) WriteKeys(files []templates.File, s Seal) (Keys, error) {
	out, err := d.Create(KeysFile)
	if err != nil {
		return Keys{}, err
	}
	defer out.Close()
	if !s.identity.None() {
		files = append(slices.Clone(files), s.identity.File())
	}
	sum := sha256.New()
	size := counter{}
	err = seal(io.MultiWriter(out, sum, &size), files, s, d.Time)
	if out.Err() != nil {
		err = out.Err()
	}
	if err != nil {
		return Keys{}, err
	}
	if err := out.Sync(); err != nil {
		return Keys{}, err
	}
	return Keys{Bytes: size.n, SHA256: hex.EncodeToString(sum.Sum(nil)), SealedFor: s.sealedFor()}, out.Keep()
}

type counter struct{ n int64 }

func (c *counter) Write(p []byte) (int, error) {
	c.n += int64(len(p))
	return len(p), nil
}

func seal(w io.Writer, files []templates.File, s Seal, at time.Time) error {
	sealed, err := s.Encrypt(w)
	if err != nil {
		return fmt.Errorf("encrypt the keys: %w", err)
	}
	archive := tar.NewWriter(sealed)
	for _, f := range files {
		header := &tar.Header{Typeflag: tar.TypeReg, Name: strings.TrimPrefix(f.Path, "/"), Mode: int64(f.Mode.Perm()), Size: int64(len(f.Content)), ModTime: at}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(f.Content); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), sealed.Close())
}

// workFactor is age's default scrypt cost: 256 MB of memory for about a second.
const workFactor = 18

// maxKeysBytes bounds what is unpacked into memory.
const maxKeysBytes = 4 << 20

// OpenKeys decrypts a key archive and returns its files by host path.
func OpenKeys(file string, by []age.Identity) (map[string][]byte, error) {
	f, err := usertext.OpenRegular(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	plain, err := age.Decrypt(f, by...)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	archive, room := tar.NewReader(io.LimitReader(plain, maxKeysBytes)), int64(maxKeysBytes)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		if room -= h.Size; room < 0 { // a sparse file expands beyond its size in the archive
			return nil, fmt.Errorf("it holds more than %d MB of keys", maxKeysBytes>>20)
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			return nil, err
		}
		files["/"+h.Name] = content
	}
}

// KeySet is the content of a key archive.
type KeySet struct {
	CA         *pki.CASet
	Encryption []byte           // the encryption-at-rest configuration
	Carried    []templates.File // an adopted cluster's own files
}

// ReadKeys decrypts a key archive. The CA set must match the fingerprint and be valid at now.
func ReadKeys(file string, by []age.Identity, fingerprint string, now time.Time) (KeySet, error) {
	files, err := OpenKeys(file, by)
	if err != nil {
		return KeySet{}, err
	}
	return keysIn(files, fingerprint, now)
}

// keysIn is ReadKeys for files that are already decrypted.
func keysIn(files map[string][]byte, fingerprint string, now time.Time) (keys KeySet, err error) {
	keys.CA, err = pki.Load(func(name string) ([]byte, error) {
		content, ok := files[templates.PKIDir+"/"+name]
		if !ok {
			return nil, fs.ErrNotExist
		}
		return content, nil
	}, now)
	if err != nil {
		return KeySet{}, err
	}
	if got := keys.CA.Fingerprint(); got != fingerprint {
		return KeySet{}, fmt.Errorf("its CA set is %.12s, the manifest says %.12s", got, fingerprint)
	}
	if keys.Encryption = files[templates.EncryptionConfigPath]; len(keys.Encryption) == 0 {
		return KeySet{}, fmt.Errorf("%s is not in it", templates.EncryptionConfigPath)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if name != templates.EncryptionConfigPath && !slices.Contains(pki.Names, strings.TrimPrefix(name, templates.PKIDir+"/")) {
			keys.Carried = append(keys.Carried, templates.File{Path: name, Mode: 0o600, Content: files[name], Secret: true})
		}
	}
	return keys, nil
}
