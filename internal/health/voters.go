package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/sched"
)

const (
	// A leader is sick if one write to its log takes leaderStall, or most of them take leaderWrite.
	// With the former, a primary still gets its lease from the next leader in time.
	leaderStall = 350 * time.Millisecond
	leaderWrite = 100 * time.Millisecond
	// leaderRetry is the pause after the leader has asked another voter to take over.
	leaderRetry = 2 * time.Second
)

// LeaderSigns are what the voters' leader sees at one moment.
type LeaderSigns struct {
	Now time.Time
	// Write is how long a write to its log usually takes. Stall is how long the one under way has.
	Write, Stall time.Duration
	Delay        time.Duration // the scheduling delay of its process
	Followers    []Follower    // that have a vote, and answer
}

// Follower is another voter as its leader sees it.
type Follower struct {
	ID string
	// Append is how long it usually takes to confirm an entry: a round trip and a write.
	Append time.Duration
	Delay  time.Duration
	// Mute means that its own requests do not arrive. It has to dial the leader for those, while the
	// leader dials it for Raft.
	Mute bool
}

// LeaderMemory is what JudgeLeader remembers from one look to the next.
type LeaderMemory struct {
	starved time.Time // since when
	tried   time.Time
	gaveUp  HoldDown
}

// JudgeLeader returns the voter to which the leader should hand the lead and why, or "". It also
// returns its next memory.
//
// A voter that has given up the lead gets it back only if the next leader fails, or is sick in turn.
// The latter needs no hold-down for disks, because a disk that stands out is slow whoever leads.
func JudgeLeader(past LeaderMemory, s LeaderSigns) (string, cluster.Ailment, LeaderMemory) {
	if len(s.Followers) == 0 {
		past.starved = time.Time{}
		return "", cluster.Well, past
	}
	best := slices.MinFunc(s.Followers, func(a, b Follower) int {
		return cmp.Compare(a.Append+a.Delay, b.Append+b.Delay)
	})
	past.starved = since(past.starved, sched.StandsOut(s.Delay, best.Delay), s.Now)
	rest := 2 * max(best.Append, best.Delay)
	cause := cluster.Well
	switch {
	case s.Now.Sub(past.tried) < leaderRetry:
	case s.Stall > max(sched.Stretch(leaderStall, s.Delay), rest):
		cause = cluster.HungDisk
	case s.Write > max(sched.Stretch(leaderWrite, s.Delay), rest):
		cause = cluster.SlowDisk
	case past.gaveUp.Runs(s.Now):
	case !slices.ContainsFunc(s.Followers, func(f Follower) bool { return !f.Mute }):
		cause, past.gaveUp = cluster.Unreachable, past.gaveUp.Start(s.Now)
	case lasted(past.starved, reliefAfter, s.Now):
		cause, past.gaveUp = cluster.Starved, past.gaveUp.Start(s.Now)
	}
	if cause == cluster.Well {
		return "", cause, past
	}
	past.tried = s.Now
	return best.ID, cause, past
}

// Recent holds the last three of some durations. Their median ignores one outlier, and follows a
// lasting change after two.
type Recent [3]time.Duration

// With returns the durations with a newer one.
func (r Recent) With(d time.Duration) Recent { return Recent{d, r[0], r[1]} }

// Median returns the middle one. Those that are missing count as zero.
func (r Recent) Median() time.Duration { return max(min(r[0], r[1]), min(max(r[0], r[1]), r[2])) }
