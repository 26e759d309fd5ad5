package membership

// Event is something that a voter has found out.
type Event uint8

// The events. The table says what they mean.
const (
	// What its own log says. The coordinator reports one of these whenever it looks.
	NoLog Event = iota
	NoLogNoPeer
	FirstEntry
	NoVote
	HasVote

	// What has happened to its directory.
	FoundDamage
	FoundPutBack
	DroppedID
	WriteFailed
	UnreadableEntry
	Contradicted

	// What other voters have said about it.
	NotAdmitted
	Admitted
	NotNeeded
	NotListed
	OtherDiskListed
	Listed
	StateLost
	BadName

	// What it knows of its cluster. The coordinator reports one of these whenever it looks.
	NoDoubt
	NotHeardYet
	MajorityLost
	VotersMovedOn
	AllLogsLost
	GivesWay
	OnlyOthersAnswer
	WrongName
	NumEvents
)

// seatSet is a set of seats.
type seatSet uint32

func (set seatSet) has(s Seat) bool { return set&(1<<s) != 0 }

const (
	// byLog are the seats that follow from the log alone.
	byLog seatSet = 1<<Asking | 1<<Founding | 1<<Joining | 1<<Voting | 1<<Spare
	// unlisted are those that the log may never show: a leader sends nothing to a removed voter.
	unlisted seatSet = 1<<StandingBy | 1<<Removed | 1<<Replaced
	// seeking are those in which the voter still talks to the leader about its vote.
	seeking         = byLog | unlisted | 1<<Mending | 1<<Unadmitted
	running         = seeking | 1<<PutBack | 1<<Refused | 1<<BadlyNamed
	stopped seatSet = 1<<DiskFailed | 1<<Outdated | 1<<Diverged
	anySeat         = running | stopped | 1<<Watching
)

// Rule is the entry of an event in the table.
type Rule struct {
	Name, Doc string
	// in are the seats in which the event takes effect. In all others it changes nothing.
	in seatSet
	// The event sets the seat, or else the standing.
	seat     Seat
	standing Standing
}

// Rule returns the event's entry.
func (e Event) Rule() Rule { return table[e] }

// OfSeat reports whether the event changes the seat. All others change the standing.
func (e Event) OfSeat() bool { return e < NoDoubt }

var table = [NumEvents]Rule{
	// A coordinator begins as Watching, and a voter leaves that when it first looks at its log.
	NoLog: {Name: "no log",
		Doc: "The voter's Raft log is empty.", in: byLog | 1<<Watching, seat: Asking},
	NoLogNoPeer: {Name: "no log, no peer",
		Doc: "The host's Raft log is empty, and the host is only a stand-in for missing peers.",
		in:  byLog | 1<<Watching | 1<<Mending, seat: Spare},
	FirstEntry: {Name: "first entry",
		Doc: "The host's Raft log lists the host as a voter, but does not yet contain the " +
			"cluster's generation (the random ID that the first leader picks).",
		in: byLog | 1<<Watching, seat: Founding},
	NoVote: {Name: "no vote", Doc: "The host's Raft log does not list the host as a voter.",
		in: byLog | 1<<Watching, seat: Joining},
	HasVote: {Name: "vote", Doc: "The host's Raft log lists the host as a voter.",
		in: byLog | 1<<Watching | 1<<Mending, seat: Voting},

	FoundDamage: {Name: "damage",
		Doc: "The voter opens its directory, and finds that the directory is damaged or was " +
			"damaged earlier.",
		in: 1<<Watching | 1<<Mending, seat: Mending},
	FoundPutBack: {Name: "put back",
		Doc: "Another voter knows that this voter once stored more of the Raft log than it has " +
			"now.",
		in: seeking | 1<<Watching, seat: PutBack},
	DroppedID: {Name: "ID dropped",
		Doc: "The voter has given up the Raft server ID under which it used to vote.",
		in:  1 << PutBack, seat: Mending},
	WriteFailed: {Name: "write failed", Doc: "A write to the voter's Raft log has failed.",
		in: running | 1<<Watching, seat: DiskFailed},
	UnreadableEntry: {Name: "unreadable entry",
		Doc: "The Raft log has an entry from a newer release, which this program cannot read.",
		in:  running | 1<<Watching, seat: Outdated},
	Contradicted: {Name: "contradicted",
		Doc: "Another voter has applied a decision that is missing from this voter's Raft log.",
		in:  running | 1<<Watching, seat: Diverged},

	NotAdmitted: {Name: "not admitted",
		Doc: "The leader cannot admit a voter with a new disk at the moment.",
		in:  seeking, seat: Unadmitted},
	Admitted: {Name: "admitted", Doc: "The leader has admitted the voter.",
		in: 1 << Unadmitted, seat: Joining},
	NotNeeded: {Name: "not needed",
		Doc: "The leader does not list this voter, and the voter has the option StandBy.",
		in:  seeking, seat: StandingBy},
	NotListed: {Name: "not listed",
		Doc: "The leader does not list this voter, and the voter does not have the option StandBy.",
		in:  seeking, seat: Removed},
	OtherDiskListed: {Name: "other disk listed",
		Doc: "The leader lists this voter's ID with a different disk.",
		in:  seeking, seat: Replaced},
	Listed: {Name: "listed",
		Doc: "A leader has started to send the Raft log to this voter " +
			"again.", in: unlisted, seat: Joining},
	StateLost: {Name: "state lost",
		Doc: "Another voter knows that this voter used to have a different disk, and refuses the " +
			"new disk permanently.",
		in: seeking, seat: Refused},
	BadName: {Name: "bad name",
		Doc: "The voter is about to found a cluster, but the cluster's name or a peer's ID is " +
			"not acceptable.",
		in: seeking, seat: BadlyNamed},

	NoDoubt: {Name: "no doubt",
		Doc: "None of the events in the rows below applies.", in: anySeat, standing: Trusted},
	NotHeardYet: {Name: "not heard yet",
		Doc: "The host has just started, and has not yet asked its peers which cluster they " +
			"belong to.",
		in: anySeat, standing: Listening},
	MajorityLost: {Name: "majority lost",
		Doc: "So many voters answer with new disks that the remaining voters are not a majority.",
		in:  anySeat, standing: NoMajority},
	VotersMovedOn: {Name: "voters moved on",
		Doc: "Some voters now belong to another cluster. The voters that still have their disks " +
			"and belong to this cluster are not a majority.",
		in: anySeat, standing: Superseded},
	AllLogsLost: {Name: "all logs lost",
		Doc: "Every voter answers, but no voter has the cluster's Raft log.",
		in:  anySeat, standing: Orphaned},
	GivesWay: {Name: "gives way",
		Doc: "The host's cluster must stop serving, because it has met another cluster with the " +
			"same name.",
		in: anySeat, standing: Beside},
	OnlyOthersAnswer: {Name: "only others answer",
		Doc: "The host is offered a view only by voters of another cluster.",
		in:  anySeat, standing: LeftBehind},
	WrongName: {Name: "wrong name",
		Doc: "Most peers refuse the host's connections, because the host has a different cluster " +
			"name.",
		in: anySeat, standing: Misdirected},
}

// Next returns the state after an event, and whether the event has taken effect. One that has may
// still leave the state as it was, and then only renews the reason for it.
func Next(s State, e Event) (next State, taken bool) {
	switch r := table[e]; {
	case !r.in.has(s.Seat):
		return s, false
	case e.OfSeat():
		s.Seat = r.seat
	default:
		s.Standing = r.standing
	}
	return s, true
}
