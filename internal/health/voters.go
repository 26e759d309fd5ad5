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
	Now   time.Time
	Leads bool // otherwise the rest is zero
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
	Breaks int // how often the link to it has broken, in all
	// Mute means that its own requests do not arrive. It has to dial the leader for those, while the
	// leader dials it for Raft.
	Mute bool
}

// LeaderMemory is what JudgeLeader remembers from one look to the next.
type LeaderMemory struct {
	starved time.Time // since when
	tried   time.Time
	counted time.Time      // when breaks was noted
	breaks  map[string]int // Follower.Breaks at that time
	asked   bool           // it has asked another to take over, for a cause that may follow the lead
	gaveUp  HoldDown
}

// JudgeLeader returns the voter to which the leader should hand the lead and why, or "". It also
// returns its next memory.
//
// A voter that has given up the lead gets it back only if the next leader fails, or is sick in turn.
// A hold-down limits the latter, except for a disk or a closed port, which are sick whoever leads.
func JudgeLeader(past LeaderMemory, s LeaderSigns) (string, cluster.Ailment, LeaderMemory) {
	if !s.Leads && past.asked { // a request over a bad link may have to be repeated
		past.asked, past.gaveUp = false, past.gaveUp.Start(s.Now)
	}
	if len(s.Followers) == 0 {
		past.starved = time.Time{}
		return "", cluster.Well, past
	}
	best := slices.MinFunc(s.Followers, func(a, b Follower) int {
		return cmp.Compare(a.Append+a.Delay, b.Append+b.Delay)
	})
	past.starved = since(past.starved, sched.StandsOut(s.Delay, best.Delay), s.Now)
	if s.Now.Sub(past.counted) >= window {
		past.counted, past.breaks = s.Now, map[string]int{}
		for _, f := range s.Followers {
			past.breaks[f.ID] = f.Breaks
		}
	}
	holds := func(f Follower) bool {
		before, known := past.breaks[f.ID]
		return !known || f.Breaks-before < 2
	}
	rest := 2 * max(best.Append, best.Delay)
	cause := cluster.Well
	switch {
	case s.Now.Sub(past.tried) < leaderRetry:
	case s.Stall > max(sched.Stretch(leaderStall, s.Delay), rest):
		cause = cluster.HungDisk
	case s.Write > max(sched.Stretch(leaderWrite, s.Delay), rest):
		cause = cluster.SlowDisk
	case !slices.ContainsFunc(s.Followers, func(f Follower) bool { return !f.Mute }):
		cause = cluster.Unreachable
	case past.gaveUp.Runs(s.Now):
	case len(s.Followers) > 1 && !slices.ContainsFunc(s.Followers, holds):
		cause = cluster.SlowLink
	case lasted(past.starved, reliefAfter, s.Now):
		cause = cluster.Starved
	}
	if cause == cluster.Well {
		return "", cause, past
	}
	if past.tried = s.Now; cause < cluster.SlowDisk {
		past.asked = true
	}
	return best.ID, cause, past
}

// Recent holds the last three of some durations. Their median ignores one outlier, and follows a
// lasting change after two.
type Recent [3]time.Duration

// With returns the durations with a newer one.
func (r Recent) With(d time.Duration) Recent { return Recent{d, r[0], r[1]} }

// Median returns the middle one. Those that are missing count as zero.
func (r Recent) Median() time.Duration { return max(min(r[0], r[1]), min(max(r[0], r[1]), r[2])) }
