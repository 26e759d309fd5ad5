package wire

import (
	"time"

	"github.com/hessonite/kv/replica"
)

// This file has what both ends of a sync must agree on, apart from the messages.

// LapTime is how long a lap may take for a replica to count as caught up. A lap is the replay of
// the log up to where it ended when the lap began.
const LapTime = 200 * time.Millisecond

// IndexPause is the least time between two reports of a replica on its key index.
const IndexPause = 20 * time.Millisecond

// StreamTag returns the tag of the checkpoint sections in one round of an attempt.
func StreamTag(n replica.Attempt, round uint64) uint64 { return uint64(n)<<32 ^ round }
