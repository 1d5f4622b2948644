package usertext

import (
	"context"
	"fmt"

	"go.yaml.in/yaml/v4"
)

// UnpackedLimit bounds what a small file may become: a chart with all its subcharts, or YAML with its
// aliases expanded. It is Helm's limit for one archive.
var UnpackedLimit = Limit{"what a file unpacks to", 100}

// MaxObjects bounds the documents of a YAML file, and the objects of an addon. The largest real ones have
// hundreds. Each costs memory, and several requests to the API server.
const MaxObjects = 10_000

// ErrTooManyObjects is the error beyond MaxObjects. It matches ErrTooLarge.
var ErrTooManyObjects = fmt.Errorf("%w: the limit is %d objects; split it into several addons", ErrTooLarge, MaxObjects)

// limitFault is a *Fault that also matches ErrTooLarge.
type limitFault struct{ *Fault }

func (f limitFault) Unwrap() []error { return []error{f.Fault, ErrTooLarge} }

// expansion measures YAML as if its aliases were written out. Parsers count only the nodes behind an
// alias, so a long text with many aliases passes them.
type expansion struct {
	total   int64
	anchors map[*yaml.Node]int64
}

// add counts a node. It returns the node at which the total passes UnpackedLimit, or nil.
func (e *expansion) add(n *yaml.Node) *yaml.Node {
	before := e.total
	// An alias inside its own anchor counts as nothing here. The decoders reject it.
	if e.total += 1 + int64(len(n.Value)) + e.anchors[n.Alias]; e.total > UnpackedLimit.Bytes() {
		return n
	}
	for _, inner := range n.Content {
		if at := e.add(inner); at != nil {
			return at
		}
	}
	if n.Anchor != "" {
		e.anchors[n] = e.total - before
	}
	return nil
}

// check returns a limitFault if a file is too large with this document, which follows so many others.
func (e *expansion) check(root *yaml.Node, earlier int) error {
	if earlier >= MaxObjects {
		return limitFault{&Fault{root.Line, root.Column, fmt.Sprintf("too large: the limit is %d objects", MaxObjects), "split the file"}}
	}
	if at := e.add(root); at != nil {
		return limitFault{&Fault{at.Line, at.Column, "too deep or too large once aliases are expanded",
			fmt.Sprintf("the limit is %d MiB; use fewer aliases (*name)", UnpackedLimit.mib)}}
	}
	return nil
}

// Cancelable returns the result of read, or ctx's error if ctx ends first. Neither a read nor a parser
// can be canceled, so its goroutine may outlive the call.
func Cancelable[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := read()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}
