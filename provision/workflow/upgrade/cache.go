package upgrade

import "sync"

// hostCache keeps one answer per host for the rest of a run. The zero value is an empty
// cache that is safe for concurrent use.
type hostCache[T any] struct{ answers sync.Map }

// get returns the host's cached answer, or calls ask for it. It does not cache errors, and
// returns the zero value with them. It holds no lock during ask, so hosts are asked in parallel.
func (c *hostCache[T]) get(name string, ask func() (T, error)) (T, error) {
	if answer, known := c.answers.Load(name); known {
		return answer.(T), nil
	}
	answer, err := ask()
	if err != nil {
		var zero T
		return zero, err
	}
	c.answers.Store(name, answer)
	return answer, nil
}
