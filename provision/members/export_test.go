package members

// For the simulator tests, which cannot be in this package.
const (
	NoteEnded     = noteEnded
	NoteReplacing = noteReplacing
)
