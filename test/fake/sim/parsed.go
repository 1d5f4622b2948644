package sim

import "sync"

// parsed remembers what was read from files, by their contents. The invariants read them after every change.
type parsed[T any] struct {
	mu    sync.Mutex
	known map[*byte]T
}

func (p *parsed[T]) of(f File, parse func(content []byte) T) T {
	p.mu.Lock()
	defer p.mu.Unlock()
	value, known := p.known[f.contentKey()]
	if known {
		return value
	}
	if p.known == nil {
		p.known = map[*byte]T{}
	}
	value = parse(f.Content)
	p.known[f.contentKey()] = value
	return value
}
