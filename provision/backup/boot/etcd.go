package boot

import (
	"context"
	"fmt"
	"maps"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/ha-install/ha-install/provision/backup/stored"
)

const (
	// maxRequestBytes is above the largest object that a cluster can be set up to store.
	maxRequestBytes = 64 << 20
	// A transaction of load has at most etcd's default number of operations, and ends after this many bytes.
	batchOperations, batchBytes = 128, 4 << 20
)

func (d *drill) etcdClient(ctx context.Context) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints: []string{"https://" + d.keys.etcd}, TLS: d.keys.client(), Context: ctx, Logger: zap.NewNop(), MaxCallSendMsgSize: maxRequestBytes,
	})
}

// whileEtcdRuns ends the context when etcd exits, because its client would wait for it to come back.
func (d *drill) whileEtcdRuns(ctx context.Context, use func(context.Context, *clientv3.Client) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-d.etcd.ended:
			cancel()
		case <-ctx.Done():
		}
	}()
	client, err := d.etcdClient(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := use(ctx, client); err != nil {
		return d.etcd.failed(err)
	}
	return nil
}

// load writes Values into the empty etcd. An encrypted value is bound to its key only, so it stays readable.
func (d *drill) load(ctx context.Context) error {
	if d.Values == nil {
		return nil
	}
	d.Tell(fmt.Sprintf("loading %d keys into %s", len(d.Values), d.dir.path))
	return d.whileEtcdRuns(ctx, func(ctx context.Context, client *clientv3.Client) error {
		for left := slices.Sorted(maps.Keys(d.Values)); len(left) > 0; {
			var batch []clientv3.Op
			for size := 0; len(left) > 0 && len(batch) < batchOperations && size < batchBytes; left = left[1:] {
				batch = append(batch, clientv3.OpPut(left[0], string(d.Values[left[0]])))
				size += len(d.Values[left[0]])
			}
			if _, err := client.Txn(ctx).Then(batch...).Commit(); err != nil {
				return fmt.Errorf("load the objects: %w", err)
			}
		}
		return nil
	})
}

// storedKeys returns the backup's objects that etcd still has. The API server deletes some itself, such as expired leases.
func (d *drill) storedKeys(ctx context.Context) (all []stored.Key, _ error) {
	const keysPerPage = 2000
	err := d.whileEtcdRuns(ctx, func(ctx context.Context, client *clientv3.Client) error {
		end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(d.prefix + "/"))
		for from, more := d.prefix+"/", true; more; {
			page, err := client.Get(ctx, from, end, clientv3.WithKeysOnly(), clientv3.WithLimit(keysPerPage))
			if err != nil {
				return fmt.Errorf("list the keys: %w", err)
			}
			for _, kv := range page.Kvs {
				from = string(kv.Key) + "\x00"
				if k, isObject := stored.ParseKey(d.prefix, string(kv.Key)); isObject && kv.CreateRevision <= d.result.Revision {
					all = append(all, k)
				}
			}
			more = page.More
		}
		return nil
	})
	return all, err
}
