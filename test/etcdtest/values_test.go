package etcdtest

import (
	"fmt"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestEtcdFindsTheValuesWithAnotherPrefix(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m, client := c.Connect(), c.client(t)
	c.Ready(m)
	const prefix, count = "enc:key1:", 1100 // more than two pages
	odd := map[int]string{0: "enc:key0:x", 99: "enc:key10:x", 100: "enc:key2:x", 500: "plain", 777: "", count - 1: "enc:key1;"}
	var want []string
	puts := []clientv3.Op{clientv3.OpPut("/secrets-of-others/a", "plain"), clientv3.OpPut("/secrets0", "plain")}
	for i := range count {
		key := fmt.Sprintf("/secrets/%04d", i)
		value, isOdd := odd[i]
		if isOdd {
			want = append(want, key)
		} else {
			value = prefix + string([]byte{byte(i)})
		}
		puts = append(puts, clientv3.OpPut(key, value))
	}
	for ops := range slices.Chunk(puts, 100) {
		if _, err := client.Txn(t.Context()).Then(ops...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	if keys, err := m.Keys(t.Context(), "/secrets/"); err != nil || len(keys) != count {
		t.Errorf("%d keys, %v", len(keys), err)
	}
	for directory, want := range map[string][]string{"/secrets/": want, "/secrets/02": nil, "/nothing/": nil} {
		if got, err := m.KeysWithOtherValues(t.Context(), directory, prefix); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", directory, got, err, want)
		}
	}
}
