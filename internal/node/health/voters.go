package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
)

const (
	// A leader is sick if one write to its log takes leaderStall, or most of them take leaderWrite.
	// With the former, a primary still gets its lease from the next leader in time.
	leaderStall = 350 * time.Millisecond
	leaderWrite = 100 * time.Millisecond
	// The pause between two searches for a successor grows while the leader stays sick. It does
	// not if the leader's links fail, because most searches then fail by chance.
	searchPauseMin, searchPauseMax = time.Second, 16 * time.Second
	searchPauseLinks               = 2 * Period
	// trialLimit is how long a successor may take for its trial if the leader's disk is well.
	trialLimit = time.Second
	// A leader is far if the round trip to its nearest follower takes leaderFar. A renewal takes
	// two of those. It then looks for a follower that is leaderNearer times nearer to another.
	leaderFar    = 100 * time.Millisecond
	leaderNearer = 4
	// A starved leader waits longer than a starved primary. If one host has both roles, the primary
	// needs a leader for its hand-over, so the election must not begin at the same moment.
	leaderReliefAfter = 2 * reliefAfter
)

// LeaderSigns are what a voter sees at one moment.
type LeaderSigns struct {
	Now   time.Time
	Leads bool // otherwise the rest is zero
	// Followed is when it last learned that another voter leads.
	Followed time.Time
	// Write is how long a write to its log usually takes. Stall is how long the one under way has.
	Write, Stall time.Duration
	Delay        time.Duration // the scheduling delay of its process
	Followers    []Follower    // that have a vote, and answer
	Missing      int           // other voters that do not answer
}

// Follower is another voter as its leader sees it.
type Follower struct {
	ID     string
	Delay  time.Duration
	Breaks int // how often the link to it has broken, in all
	// RoundTrip is how long it usually takes to answer a heartbeat, for which it writes nothing.
	RoundTrip time.Duration
	// Mute means that its own requests do not arrive. It has to dial the leader for those, while
	// the leader dials it for Raft.
	Mute bool
}

// LeaderVerdict tells a sick leader to hand the lead to the first of some voters that completes a
// write on trial, if any does so in time. What they took for earlier writes proves nothing: all
// disks may have become slow at once, and an election would then only add seconds.
type LeaderVerdict struct {
	Cause cluster.Ailment
	To    []string
	// Within does not include the round trip to the voter, which says nothing about its disk.
	Within time.Duration
	// Reach, if it is not zero, is the time in which the voter must also hear from a majority.
	Reach time.Duration
	// ReachAll means that it must hear from all voters in that time, while the leader does not.
	ReachAll bool
	// Unheard means that the leader stays if a request of that voter arrives meanwhile.
	Unheard bool
}

// LeaderMemory is what JudgeLeader remembers from one look to the next.
type LeaderMemory struct {
	starved, far, sick time.Time // since when
	last, next         time.Time // of the searches for a successor
	missed, nextDetour time.Time // since when a voter is missing, and the next search for its sake
	counted            time.Time
	breaks             map[string]int // Follower.Breaks at the time counted
	searched           time.Time      // the last search, if its cause may follow the lead
	missing            bool           // a voter was missing at the last look
	offered            bool           // the last search of seekDetour was among mute voters
	paused             bool           // it did not lead at the last look
	gaveUp             HoldDown
}

// JudgeLeader returns what the voters' leader should do, and its next memory.
//
// A voter that has given up the lead gets it back only if the next leader fails, or is sick in
// turn. A hold-down limits the latter, except for a disk or a closed port, which are sick whoever
// leads. A voter that has won the very election that was to replace it has no hold-down.
func JudgeLeader(m LeaderMemory, s LeaderSigns) (LeaderVerdict, LeaderMemory) {
	if !s.Leads {
		return LeaderVerdict{}, LeaderMemory{gaveUp: m.gaveUp, searched: m.searched, paused: true}
	}
	if m.paused {
		if !m.searched.IsZero() && s.Followed.After(m.searched) {
			m.gaveUp = m.gaveUp.Start(s.Followed)
		}
		m.searched, m.paused = time.Time{}, false
	}
	if s.Now.Sub(m.counted) >= window {
		m.counted, m.breaks = s.Now, map[string]int{}
		for _, f := range s.Followers {
			m.breaks[f.ID] = f.Breaks
		}
	}
	var v LeaderVerdict
	for _, f := range s.Followers {
		if !sched.StandsOut(f.Delay, s.Delay) && (f.Delay < sched.CalmBelow || m.starved.IsZero()) {
			v.To = append(v.To, f.ID)
		}
	}
	m.starved = since(m.starved, slices.ContainsFunc(s.Followers,
		func(f Follower) bool { return sched.StandsOut(s.Delay, f.Delay) }), s.Now)
	nearest := s.nearest()
	m.far = since(m.far, nearest > 0, s.Now)
	v.Cause, v.Within = m.diagnose(s), sched.Stretch(trialLimit, s.Delay)
	if v.Cause == cluster.Well && !m.gaveUp.Runs(s.Now) && lasted(m.far, reliefAfter/2, s.Now) {
		v.Cause = cluster.SlowLink
		v.Within += 2 * nearest
		v.Reach = nearest / leaderNearer
	}
	missing := s.Missing > 0
	misses := missing || slices.ContainsFunc(s.Followers, isMute)
	if !misses && !m.missed.IsZero() {
		m.searched = time.Time{} // a later election is no result of a search for that voter's sake
	}
	if missing != m.missing { // a voter that is back needs time for its first request
		m.missed, m.missing = time.Time{}, missing
	}
	m.missed = since(m.missed, misses, s.Now)
	if m.sick = since(m.sick, v.Cause != cluster.Well, s.Now); m.sick.IsZero() {
		v = m.seekDetour(v, s)
		return v, m
	}
	due := m.next
	if v.Cause == cluster.Unreachable || m.linksBreak(s) {
		due = m.last.Add(searchPauseLinks)
	}
	if len(v.To) == 0 || s.Now.Before(due) {
		return LeaderVerdict{}, m
	}
	if v.Cause == cluster.SlowDisk || v.Cause == cluster.HungDisk {
		v.Within = max(s.Write, s.Stall) / 2
	}
	m.last, m.next = s.Now, s.Now.Add(min(max(searchPauseMin, s.Now.Sub(m.sick)), searchPauseMax))
	m.searched = (time.Time{})
	if v.Cause < cluster.SlowDisk {
		m.searched = s.Now
	}
	return v, m
}

// seekDetour looks for a follower that reaches a voter which the leader misses, or does not hear.
// The host of that voter can have nothing decided meanwhile, so its nodes cannot even join their
// groups.
func (m *LeaderMemory) seekDetour(v LeaderVerdict, s LeaderSigns) LeaderVerdict {
	if !lasted(m.missed, sched.Stretch(detourAfter, s.Delay), s.Now) || len(v.To) == 0 ||
		m.gaveUp.Runs(s.Now) || s.Now.Before(m.nextDetour) {
		return LeaderVerdict{}
	}
	m.searched, m.nextDetour = s.Now, s.Now.Add(min(s.Now.Sub(m.missed)/2, searchPauseMax))
	// If one voter is missing and another is mute, the searches take turns: either may be hopeless.
	m.offered = slices.ContainsFunc(s.Followers, isMute) && !(s.Missing > 0 && m.offered)
	if m.offered {
		return s.offerToUnheard(isMute)
	}
	return s.detour(v.To)
}

func (s LeaderSigns) detour(to []string) LeaderVerdict {
	return LeaderVerdict{Cause: cluster.SlowLink, To: to,
		Within: sched.Stretch(trialLimit, s.Delay), Reach: trialLimit / 2, ReachAll: true}
}

// offerToUnheard offers the lead to followers that answer the leader, but from which no request
// arrives. If one of them reaches a majority without the leader, the leader's port is closed to it.
func (s LeaderSigns) offerToUnheard(unheard func(Follower) bool) LeaderVerdict {
	v := s.detour(nil)
	v.ReachAll, v.Unheard = false, true
	for _, f := range s.Followers {
		if unheard(f) && !sched.StandsOut(f.Delay, s.Delay) {
			v.To = append(v.To, f.ID)
		}
	}
	return v
}

func isMute(f Follower) bool { return f.Mute }

// JudgeTakeOver returns what the leader should try before a failover that would leave only members
// on its own host in sync. If the old primary is well, and the fault is that of the leader's links,
// nobody could replace the new primary afterwards. unheard is the old primary's host, if no request
// arrives from there.
func JudgeTakeOver(s LeaderSigns, unheard string) LeaderVerdict {
	if v := s.offerToUnheard(func(f Follower) bool { return f.ID == unheard }); len(v.To) > 0 {
		return v
	}
	var to []string
	for _, f := range s.Followers {
		if s.Missing > 0 && !sched.StandsOut(f.Delay, s.Delay) {
			to = append(to, f.ID)
		}
	}
	return s.detour(to)
}

// nearest returns the shortest round trip to a follower if the leader is far, and otherwise zero.
func (s LeaderSigns) nearest() (d time.Duration) {
	if len(s.Followers) < 2 { // no other voter has a majority without this one
		return 0
	}
	for _, f := range s.Followers {
		if f.RoundTrip <= sched.Stretch(leaderFar, max(s.Delay, f.Delay)) {
			return 0
		}
		d = min(cmp.Or(d, f.RoundTrip), f.RoundTrip)
	}
	return d
}

func (m *LeaderMemory) diagnose(s LeaderSigns) cluster.Ailment {
	all := func(holds func(Follower) bool) bool {
		return !slices.ContainsFunc(s.Followers, func(f Follower) bool { return !holds(f) })
	}
	// If every majority needs this voter's disk, another leader would wait for it too. And that
	// one would need this voter's vote, which it does not get while this voter's log is longer.
	spared := len(s.Followers) > s.Missing+1
	switch {
	case spared && s.Stall > sched.Stretch(leaderStall, s.Delay):
		return cluster.HungDisk
	case all(isMute):
		return cluster.Unreachable // even a successor whose disk is no quicker would do better
	case spared && IsTooSlowToLead(s.Write, s.Delay):
		return cluster.SlowDisk
	case m.gaveUp.Runs(s.Now):
	case len(s.Followers) > 1 && m.linksBreak(s):
		return cluster.SlowLink
	case lasted(m.starved, leaderReliefAfter, s.Now):
		return cluster.Starved
	}
	return cluster.Well
}

// linksBreak reports whether the link to every follower has lately broken more than once.
func (m *LeaderMemory) linksBreak(s LeaderSigns) bool {
	return !slices.ContainsFunc(s.Followers, func(f Follower) bool {
		before, known := m.breaks[f.ID]
		return !known || f.Breaks-before <= 1
	})
}

// IsTooSlowToLead reports whether a voter whose writes usually take so long is a sick leader.
func IsTooSlowToLead(write, delay time.Duration) bool {
	return write > sched.Stretch(leaderWrite, delay)
}

// Recent holds the last three of some durations. Their median ignores one outlier, and follows a
// lasting change after two.
type Recent [3]time.Duration

// With returns the durations with a newer one.
func (r Recent) With(d time.Duration) Recent { return Recent{d, r[0], r[1]} }

// Median returns the middle one. Those that are missing count as zero.
func (r Recent) Median() time.Duration { return max(min(r[0], r[1]), min(max(r[0], r[1]), r[2])) }
