package state

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// Record is a file of which every master has a copy that only root can read. Its content is a T.
type Record[T any] struct {
	Path string
	// secret means that it holds keys.
	secret bool
	// encode is nil for plain JSON.
	encode func(T) ([]byte, error)
	// decode also says what a damaged copy counts as, and whether that is an error.
	decode func([]byte) (*T, error)
	// repair is the advice for a damaged copy, or "".
	repair string
	// outranks is the rule for a master that was away: it reports whether copy a counts instead of b.
	// Without it, the first copy counts.
	outranks func(a, b *T) bool
}

// Decode returns nil for nil, which is the content of a missing file.
func (r Record[T]) Decode(content []byte) (*T, error) {
	if content == nil {
		return nil, nil
	}
	value, err := r.decode(content)
	switch {
	case err == nil:
		return value, nil
	case r.repair == "":
		return value, fmt.Errorf("%s: %w", r.Path, err)
	}
	return value, fmt.Errorf("%s is damaged: %w\nrun: %s", r.Path, err, r.repair)
}

// Read returns a master's copy, or nil if it has none.
func (r Record[T]) Read(ctx context.Context, h system.FileReader) (*T, error) {
	content, err := system.ReadOptional(ctx, h, r.Path)
	if err != nil {
		return nil, err
	}
	return r.Decode(content)
}

// Later returns the one of two masters' copies that counts. Either may be nil.
func (r Record[T]) Later(first, second *T) *T {
	if first == nil || second != nil && r.outranks != nil && r.outranks(second, first) {
		return second
	}
	return first
}

// File returns what Write uploads.
func (r Record[T]) File(value T) (f host.File, err error) {
	f = host.File{Path: r.Path, Mode: 0o600, Secret: r.secret}
	if r.encode == nil {
		f.Content, err = json.Marshal(value)
	} else {
		f.Content, err = r.encode(value)
	}
	return f, err
}

// Write replaces a master's copy.
func (r Record[T]) Write(ctx context.Context, h host.Host, value T) error {
	f, err := r.File(value)
	if err == nil {
		_, err = h.Upload(ctx, f)
	}
	return err
}

// Remove succeeds also if the master has no copy.
func (r Record[T]) Remove(ctx context.Context, h host.Host) error {
	return system.RunAll(ctx, h, []string{"rm", "-f", r.Path})
}

// strictJSON returns nil with an error.
func strictJSON[T any](content []byte) (*T, error) {
	value := new(T)
	if err := json.Unmarshal(content, value); err != nil {
		return nil, err
	}
	return value, nil
}

// lenientJSON returns as much of a damaged copy as it can read, and no error.
func lenientJSON[T any](content []byte) (*T, error) {
	value := new(T)
	_ = json.Unmarshal(content, value) // the copy still shows that work is unfinished
	return value, nil
}
