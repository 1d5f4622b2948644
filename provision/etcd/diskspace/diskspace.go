// Package diskspace is the one rule for how much free disk the work on etcd's database needs.
//
// All sizes are bytes, and all results are free space beside the data that the host has already.
// A verb refuses below the figure for its own work, because that work would fill etcd's disk and fail.
// Below ForRepairs nothing fails yet, so that figure only earns a warning.
package diskspace

// Slack is the space that every figure adds for etcd's log, which grows 64 MB at a time.
const Slack = 192 << 20

// ForCopy is the space for one more copy of a database: a snapshot file, or what is unpacked from one.
func ForCopy(database int64) int64 { return database + Slack }

// ForJoin is the space on a new member. It receives the leader's whole file, with its free pages.
func ForJoin(database int64) int64 { return ForCopy(database) }

// ForDefragment is the space on a member that writes the part of its database that is in use into a new file.
func ForDefragment(inUse int64) int64 { return ForCopy(inUse) }

// ForRestore is the space for a snapshot and the member that is unpacked from it. The current data
// is moved aside, and frees nothing. A survivor needs the same for a copy of its data and that copy's snapshot.
func ForRestore(database int64) int64 { return 2*database + Slack }

// ForRepairs is the space that a master must keep free, so that every repair is possible.
func ForRepairs(database int64) int64 {
	return max(ForJoin(database), ForDefragment(database), ForRestore(database))
}

// ForNewMaster is the space with which a host can join, and can be repaired afterwards.
func ForNewMaster(database int64) int64 { return database + ForRepairs(database) }
