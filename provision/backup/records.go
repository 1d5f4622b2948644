package backup

import (
	"fmt"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// Records returns the latest values of the wanted keys in a snapshot, omitting deleted
// keys. Run Verify first. Like Inspect, it returns an error for a damaged database.
func Records(file string, wanted func(key string) bool) (map[string][]byte, error) {
	values := map[string][]byte{}
	return values, view(file, func(tx *bbolt.Tx) error {
		keys := tx.Bucket(keyBucket)
		if keys == nil {
			return fmt.Errorf("%w: it has no bucket %q", errDatabaseDamaged, keyBucket)
		}
		return keys.ForEach(func(k, v []byte) error { // in the order of revisions
			r, deleted, err := parseRecord(k)
			if err != nil {
				return err
			}
			kv, err := readRecord(r, v)
			if err != nil {
				return err
			}
			switch key := string(kv.Key); {
			case deleted:
				delete(values, key)
			case wanted(key):
				values[key] = kv.Value
			}
			return nil
		})
	})
}

// HasNoSpaceAlarm reports whether a snapshot has a NOSPACE alarm. A cluster restored from it
// rejects writes until the alarm is disarmed. Run Verify first.
func HasNoSpaceAlarm(file string) (full bool, err error) {
	err = view(file, func(tx *bbolt.Tx) error {
		alarms := tx.Bucket(alarmBucket)
		if alarms == nil { // none was ever raised
			return nil
		}
		return alarms.ForEach(func(k, _ []byte) error {
			var a pb.AlarmMember
			if err := proto.Unmarshal(k, &a); err != nil {
				return fmt.Errorf("%w: an alarm: %w", errDatabaseDamaged, err)
			}
			full = full || a.Alarm == pb.AlarmType_NOSPACE
			return nil
		})
	})
	return full, err
}
