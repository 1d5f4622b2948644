package changelog

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
)

// errLocked means that a sealed file is intact, and that no identity opens it.
var errLocked = errors.New("no identity opens it")

// Sealed reports whether the file is encrypted with age.
func (f File) Sealed() bool { return strings.HasSuffix(f.Path, ".age") }

// sealedEnding is how the name of a sealed file ends. age cannot tell a damaged header from a wrong identity, and the
// sum can. It also keeps two masters from writing to one name.
func sealedEnding(data []byte) string {
	return fmt.Sprintf("-%d-%.8x.log.age", len(data), sha256.Sum256(data))
}

// seal encrypts a plain file, and returns it with its new name.
func (f File) seal(seal backup.Seal, plain []byte) (File, []byte, error) {
	const overhead = 64 << 10 // for age's header and tags, so that the buffer need not grow
	out := bytes.NewBuffer(make([]byte, 0, len(plain)+overhead))
	w, err := seal.Encrypt(out)
	if err != nil {
		return File{}, nil, err
	}
	if _, err := w.Write(plain); err != nil {
		return File{}, nil, err
	}
	if err := w.Close(); err != nil {
		return File{}, nil, err
	}
	f.Path, f.Size = strings.TrimSuffix(f.Path, plainEnding(f.Size))+sealedEnding(out.Bytes()), int64(out.Len())
	return f, out.Bytes(), nil
}

// open returns the plain contents of a file as it is stored. It fails with errDamaged or errLocked.
func (f File) open(data []byte, openers []age.Identity) ([]byte, error) {
	if !f.Sealed() {
		return data, nil
	}
	if !strings.HasSuffix(f.Path, sealedEnding(data)) {
		return nil, fmt.Errorf("%w: its SHA-256 does not match its name", errDamaged)
	}
	r, err := age.Decrypt(bytes.NewReader(data), openers...)
	if _, is := errors.AsType[*age.NoIdentityMatchError](err); is {
		return nil, errLocked
	}
	if err == nil {
		data, err = io.ReadAll(r)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	return data, nil
}

// lockedError says that the log goes on in a file that no identity opens.
func (a *Archive) lockedError(f *stored) error {
	why := "none of the given identities opens " + f.Path
	if len(a.openers) == 0 {
		why = "this machine has no identity to open " + f.Path
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("the log of changes at %s is sealed, and revision %d is needed from it", f.at.Name, f.Last), Why: why,
		Run: "the same command with --identity FILE, where FILE has the cluster's age identity or that of one of spec.backup.recipients",
	}
}
