package feature

// Gate is a feature that an older release cannot take. Its value is the level at which it opens.
type Gate uint32

// OpenAt reports whether a cluster at that feature level may use the feature.
func (g Gate) OpenAt(level uint32) bool { return level >= uint32(g) }

// Floor is the lowest level at which a cluster serves. It is the highest that v0.6 knows. A store of
// a lower level is raised to it when it opens, and programs that know less are refused.
const Floor uint32 = 8

// These gates are below the floor, and change the result of a command. A voter replays its log at
// each start, each command at the level of its day, so they stay as long as such logs are read.
const (
	// RestartRaisesVersion raises a group's version when a member returns as another process.
	RestartRaisesVersion Gate = 2
	// CopiedDirectories lets a complete copy of a directory take the place of its original.
	CopiedDirectories Gate = 5
)

// The gates above the floor.
const (
	// HashedSessions lets kvscs store a session under the hash of its token.
	// A host of v0.6 would not find the session, and its logout would leave it.
	HashedSessions Gate = 9
	// LaneKeys lets the keys of Unique and Coalesce belong to the job's lane.
	// A host of v0.6 would not see that such a key is taken.
	LaneKeys Gate = 9
	// EncryptedCursors lets a page of a table hide the key at which it has ended.
	// A host of v0.6 could not go on from such a cursor.
	EncryptedCursors Gate = 9
	// ManyWords lets a record of a table list more than 256 keys, for the words of a search.
	// A host of v0.6 could not write such a record again.
	ManyWords Gate = 9
	// UnaskedRepairs lets a table repair its indexes by itself. A program of v0.6 does not say that
	// it runs, and after a rollback its Prepare would refuse the keys of the repair.
	UnaskedRepairs Gate = 9
	// FinishedByEnd lets a queue keep its finished jobs in the order in which they have ended.
	// A host of v0.6 would not find them.
	FinishedByEnd Gate = 9
	// AnswerReceipts lets a node tell a primary which large answers have arrived, so that further
	// ones can wait. An older primary would end the stream at such a receipt.
	AnswerReceipts Gate = 9
	// LargeMemtables lets a store have memtables of more than 6 MiB.
	// After a crash, a host of v0.6 could not read their logs.
	LargeMemtables Gate = 9
)
