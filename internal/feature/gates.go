package feature

// Gate is a feature that an older release cannot take. Its value is the level at which it opens.
type Gate uint32

// OpenAt reports whether a cluster at that feature level may use the feature.
func (g Gate) OpenAt(level uint32) bool { return level >= uint32(g) }

// Floor is the lowest level at which a cluster serves. A store of a lower level is raised to it when
// it opens, and programs that know less are refused.
const Floor uint32 = 9

// FloorRelease is the oldest release that knows the Floor, and so runs beside this one.
const FloorRelease = "v0.7"

// These gates are below the floor, and change the result of a command. A voter replays its log at
// each start, each command at the level of its day, so they stay as long as such logs are read.
const (
	// RestartRaisesVersion raises a group's version when a member returns as another process.
	RestartRaisesVersion Gate = 2
	// CopiedDirectories lets a complete copy of a directory take the place of its original.
	CopiedDirectories Gate = 5
)

// TableRosters says that each program which uses a table is in that table's roster. Only then may a
// new Options.Expires shorten the expiries of stored records, or a migration run on a cluster.
const TableRosters Gate = 10

// EarlyReads lets a run of Transact read writes that are ordered and not yet committed. An earlier
// primary would not make default reads keep up with such a run.
const EarlyReads Gate = 10
