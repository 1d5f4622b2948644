// Package memo remembers the results of slow conversions. Every check of a step, for every host,
// derives the same few documents again.
package memo

import (
	"bytes"

	"k8s.io/utils/lru"
)

// kept is how many results each conversion keeps.
const kept = 128

// Of returns convert with a memory. Its result must depend only on its input. Errors are not kept.
func Of(convert func([]byte) ([]byte, error)) func([]byte) ([]byte, error) {
	results := lru.New(kept)
	return func(input []byte) ([]byte, error) {
		key := string(input)
		if result, known := results.Get(key); known {
			return bytes.Clone(result.([]byte)), nil
		}
		result, err := convert(input)
		if err == nil {
			results.Add(key, bytes.Clone(result))
		}
		return result, err
	}
}
