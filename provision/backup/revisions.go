package backup

import "context"

// Revisions returns the revision of the last write to each key that a snapshot has. Run Verify first.
func Revisions(ctx context.Context, file string) (map[string]int64, error) {
	revisions := map[string]int64{}
	return revisions, Changes(ctx, file, func(c Change) error {
		if c.Deleted {
			delete(revisions, c.Key)
		} else if c.Key != "" { // a restore bumps the revision with an empty record
			revisions[c.Key] = c.Revision
		}
		return nil
	})
}
