// Package parallel calls a function for each item at once, and waits for all calls.
package parallel

import (
	"cmp"
	"sync"

	"golang.org/x/sync/errgroup"
)

// All is the limit that lets all calls run together.
const All = -1

// Try returns the results in the order of the items, and the first error in that order.
func Try[T, R any](limit int, items []T, f func(T) (R, error)) ([]R, error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	var calls errgroup.Group
	calls.SetLimit(limit)
	for i, item := range items {
		calls.Go(func() error {
			results[i], errs[i] = f(item)
			return nil
		})
	}
	_ = calls.Wait() // errs has them
	return results, cmp.Or(errs...)
}

// Each is Try for calls without a result.
func Each[T any](limit int, items []T, f func(T) error) error {
	_, err := Try(limit, items, func(item T) (struct{}, error) { return struct{}{}, f(item) })
	return err
}

// Map is Try for calls that cannot fail, without a limit.
func Map[T, R any](items []T, f func(T) R) []R {
	results, _ := Try(All, items, func(item T) (R, error) { return f(item), nil })
	return results
}

// Range is a range loop whose rounds all run together.
func Range[T any](items []T, f func(i int, item T)) {
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { f(i, item) })
	}
	calls.Wait()
}
