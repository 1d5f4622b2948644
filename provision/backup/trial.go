package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// Amend derives a backup in which one more revision has written these values, by key. A nil value deletes its key.
// The same inputs give the same snapshot. Verify base first.
func (s Store) Amend(ctx context.Context, base Entry, values map[string][]byte) (Entry, error) {
	current := map[string]*mvccpb.KeyValue{}
	err := VisitRecords(filepath.Join(base.Path, SnapshotFile), 0, func(r Record) error {
		h, err := r.header()
		if _, amended := values[string(h.key)]; amended {
			current[string(h.key)] = &mvccpb.KeyValue{CreateRevision: h.created, Version: h.version} // both are 0 in a deletion
		}
		return err
	})
	if err != nil {
		return Entry{}, fmt.Errorf("%s: %w", base.Path, err)
	}
	revision := max(base.Manifest.Snapshot.Revision, base.Manifest.Snapshot.Compacted) + 1
	var records []Record
	for i, key := range slices.Sorted(maps.Keys(values)) {
		kv := &mvccpb.KeyValue{Key: []byte(key), Value: values[key]}
		if kv.Value != nil {
			kv.CreateRevision = cmp.Or(current[key].GetCreateRevision(), revision)
			kv.ModRevision = revision
			kv.Version = current[key].GetVersion() + 1
		}
		data, err := proto.Marshal(kv)
		if err != nil {
			return Entry{}, err
		}
		records = append(records, Record{Revision: revision, Sub: int64(i), Deleted: kv.Value == nil, Data: data})
	}
	to := Target{Revision: revision, Time: base.Manifest.Moment()}
	if d := base.Manifest.Derived; d != nil {
		to.Asked = d.Asked
	}
	to.Later = func(visit func(Record) error) error {
		for _, r := range records {
			if err := visit(r); err != nil {
				return err
			}
		}
		return nil
	}
	return s.Derive(ctx, base, to)
}

// TrialPolicy names the ValidatingAdmissionPolicy that holds back the workloads of a trial restore. It is also the
// mark of such a cluster, and so of every backup that is taken of it.
const TrialPolicy = "trial.ha-install.io"

// TrialKey is the key of that policy, below the cluster's prefix.
const TrialKey = "/validatingadmissionpolicies/" + TrialPolicy
