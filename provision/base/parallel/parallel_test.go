package parallel

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestTryKeepsTheOrderAndTheLimit(t *testing.T) {
	for limit, want := range map[int]time.Duration{All: 4 * time.Second, 2: 5 * time.Second, 1: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			results, err := Try(limit, []int{4, 3, 2, 1}, func(n int) (int, error) {
				if time.Sleep(time.Duration(n) * time.Second); n%2 == 1 {
					return 0, fmt.Errorf("%d is odd", n)
				}
				return n, nil
			})
			if took := time.Since(began); took != want || !slices.Equal(results, []int{4, 0, 2, 0}) || fmt.Sprint(err) != "3 is odd" {
				t.Errorf("limit %d: %v, %v after %s", limit, results, err, took)
			}
		})
	}
}
