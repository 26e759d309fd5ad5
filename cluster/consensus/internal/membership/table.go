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
	NoLog: {Name: "no log", Doc: "Its log is empty.", in: byLog | 1<<Watching, seat: Asking},
	NoLogNoPeer: {Name: "no log, no peer", Doc: "Its log is empty, and it only stands in for peers.",
		in: byLog | 1<<Watching | 1<<Mending, seat: Spare},
	FirstEntry: {Name: "first entry", Doc: "Its log gives it a vote, and has no generation yet.",
		in: byLog | 1<<Watching, seat: Founding},
	NoVote: {Name: "no vote", Doc: "Its log gives it no vote.",
		in: byLog | 1<<Watching, seat: Joining},
	HasVote: {Name: "vote", Doc: "Its log gives it a vote.",
		in: byLog | 1<<Watching | 1<<Mending, seat: Voting},

	FoundDamage: {Name: "damage", Doc: "It opens a directory that is damaged, or was.",
		in: 1<<Watching | 1<<Mending, seat: Mending},
	FoundPutBack: {Name: "put back", Doc: "Another voter knows that it has stored more.",
		in: seeking | 1<<Watching, seat: PutBack},
	DroppedID: {Name: "ID dropped", Doc: "It has given up the ID under which it voted.",
		in: 1 << PutBack, seat: Mending},
	WriteFailed: {Name: "write failed", Doc: "A write to its log has failed.",
		in: running | 1<<Watching, seat: DiskFailed},
	UnreadableEntry: {Name: "unreadable entry", Doc: "A later release has written an entry.",
		in: running | 1<<Watching, seat: Outdated},
	Contradicted: {Name: "contradicted", Doc: "Another voter has applied a decision that it lacks.",
		in: running | 1<<Watching, seat: Diverged},

	NotAdmitted: {Name: "not admitted", Doc: "The leader cannot admit a new disk now.",
		in: seeking, seat: Unadmitted},
	Admitted: {Name: "admitted", Doc: "The leader has let it in.",
		in: 1 << Unadmitted, seat: Joining},
	NotNeeded: {Name: "not needed", Doc: "The leader does not list it, and it may stand by.",
		in: seeking, seat: StandingBy},
	NotListed: {Name: "not listed", Doc: "The leader does not list it, and it may not stand by.",
		in: seeking, seat: Removed},
	OtherDiskListed: {Name: "other disk listed", Doc: "The leader lists another disk in its place.",
		in: seeking, seat: Replaced},
	Listed: {Name: "listed", Doc: "A leader sends it the log again.", in: unlisted, seat: Joining},
	StateLost: {Name: "state lost", Doc: "A voter knows it by another disk, for good.",
		in: seeking, seat: Refused},
	BadName: {Name: "bad name", Doc: "It is about to found a cluster, and a name will not do.",
		in: seeking, seat: BadlyNamed},

	NoDoubt: {Name: "no doubt", Doc: "None of the below holds.", in: anySeat, standing: Trusted},
	NotHeardYet: {Name: "not heard yet", Doc: "It has not asked its peers since its start.",
		in: anySeat, standing: Listening},
	MajorityLost: {Name: "majority lost", Doc: "Too many voters answer with other disks.",
		in: anySeat, standing: NoMajority},
	VotersMovedOn: {Name: "voters moved on", Doc: "Too many voters are lost, or in another cluster.",
		in: anySeat, standing: Superseded},
	AllLogsLost: {Name: "all logs lost", Doc: "Every voter answers, and none has the log.",
		in: anySeat, standing: Orphaned},
	GivesWay: {Name: "gives way", Doc: "Its cluster must stop for another one.",
		in: anySeat, standing: Beside},
	OnlyOthersAnswer: {Name: "only others answer", Doc: "Only another cluster offers its view.",
		in: anySeat, standing: LeftBehind},
	WrongName: {Name: "wrong name", Doc: "Most peers refuse it for its cluster's name.",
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
