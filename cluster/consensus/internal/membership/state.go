package membership

// State is where a voter is in its life. The zero value is a coordinator that is no voter, and has
// no reason to doubt its cluster.
type State struct {
	Seat     Seat
	Standing Standing
}

func (s State) String() string { return s.Seat.Row().Name + ", " + s.Standing.Row().Name }

// May returns what a host in this state may do: all that both parts allow.
func (s State) May() Rights { return s.Seat.Row().May & s.Standing.Row().May }

// Rights is a set of things that a host may do.
type Rights uint8

const (
	// Found lets it found a cluster, if enough of its peers are empty too.
	Found Rights = 1 << iota
	// Vote lets it count for the majority.
	Vote
	// Serve lets it, as the leader, grant leases and fail groups over. No write is acknowledged
	// without a lease.
	Serve
	// Forward lets its nodes take requests, and lets newcomers follow it into its cluster.
	Forward

	everything = Found | Vote | Serve | Forward
)

// Has reports whether r includes all of want.
func (r Rights) Has(want Rights) bool { return r&want == want }

// Row describes a seat or a standing.
type Row struct {
	Name, Doc string
	May       Rights
	// Fault means that something is wrong, and that the host has an error that says what.
	Fault bool
	// Remedy is what an operator does about the fault. It is empty if the fault passes by itself.
	Remedy string
}

// Seat is a voter's own place in its cluster.
type Seat uint8

// The seats. Their rows say what they mean.
const (
	Watching Seat = iota
	Asking
	Founding
	Joining
	Voting
	Spare
	StandingBy
	Mending
	PutBack
	Unadmitted
	Removed
	Replaced
	Refused
	BadlyNamed
	DiskFailed
	Outdated
	Diverged
	NumSeats
)

// Row returns the seat's description.
func (s Seat) Row() Row { return seats[s] }

// Stopped reports whether the voter has stopped its Raft for as long as the process runs.
func (s Seat) Stopped() bool { return stopped.has(s) }

// Unlisted reports whether a leader has said that it does not list the voter's disk.
func (s Seat) Unlisted() bool { return unlisted.has(s) }

// runs is what a host may do whatever has happened to its vote: the other voters serve it.
const runs = Serve | Forward

var seats = [NumSeats]Row{
	Watching: {Name: "watching", May: runs,
		Doc: "The host is not a voter. It only follows the voters' decisions."},
	Asking: {Name: "asking its peers", May: runs | Found,
		Doc: "The voter's directory is empty. The voter either founds a new cluster, or asks to " +
			"join an existing cluster."},
	Founding: {Name: "founding", May: runs | Vote,
		Doc: "The voter has founded a cluster, and that cluster has not elected a leader yet."},
	Joining: {Name: "joining", May: runs,
		Doc: "The voter has received part of the Raft log, but has no vote yet."},
	Voting: {Name: "voting", May: runs | Vote,
		Doc: "The voter has a vote, according to its own Raft log."},
	Spare: {Name: "spare", May: runs,
		Doc: "The host is not listed in Peers, and has never been given a vote."},
	StandingBy: {Name: "standing by", May: runs,
		Doc: "The host has no vote, because other hosts hold the votes. The host can be given a " +
			"vote again."},
	Mending: {Name: "mending", May: runs, Fault: true,
		Doc: "The voter's files were damaged, or were rolled back to an earlier copy. The voter " +
			"rejoins the cluster as if it had a new disk."},
	PutBack: {Name: "put back", May: runs, Fault: true,
		Doc: "The voter has just learned that its directory was rolled back to an earlier copy. " +
			"The voter has stopped talking to the other voters."},
	Unadmitted: {Name: "not admitted yet", May: runs | Found, Fault: true,
		Doc: "The voter has a new disk, and the leader cannot admit the voter yet. The voter " +
			"keeps asking to be admitted."},
	Removed: {Name: "removed", May: runs, Fault: true,
		Doc:    "The leader's list of voters does not include this voter.",
		Remedy: "its node goes on; AddVoter gives it its vote back"},
	Replaced: {Name: "replaced", May: runs, Fault: true,
		Doc:    "The leader's list of voters has this voter's ID, but with a different disk.",
		Remedy: "start with that one, or an empty directory; keep this one until all is well"},
	Refused: {Name: "refused", May: runs, Fault: true,
		Doc: "The voter has voted with a different disk before, and the cluster does not admit " +
			"new disks.",
		Remedy: "call RemoveVoter for it, " +
			"then AddVoter for one with another ID and an empty directory"},
	BadlyNamed: {Name: "badly named", May: runs, Fault: true,
		Doc: "The voter refuses to found a cluster, because people could confuse the " +
			"cluster's name or a peer's ID with another name.",
		Remedy: "correct the name, and start again"},
	DiskFailed: {Name: "disk failed", May: runs, Fault: true,
		Doc: "A write to the voter's disk has failed, so the voter cannot know which of its " +
			"promises to other voters were stored.",
		Remedy: "free space on its disk or repair it, and restart its process"},
	Outdated: {Name: "outdated", May: Forward, Fault: true,
		Doc:    "The Raft log has an entry that this version of the program cannot read.",
		Remedy: "start a newer program on its directory"},
	Diverged: {Name: "diverged", May: Forward, Fault: true,
		Doc: "The voter's Raft log contradicts the log of another voter.",
		Remedy: "stop all voters, recover on the one whose decisions you keep, " +
			"and empty the voter's directory on the others; if both have taken writes since, " +
			"those of one side are lost"},
}

// Standing is what a host knows of its cluster as a whole.
type Standing uint8

// The standings. Their rows say what they mean.
const (
	Trusted Standing = iota
	Listening
	NoMajority
	Superseded
	Beside
	Orphaned
	LeftBehind
	Misdirected
	NumStandings
)

// Row returns the standing's description.
func (s Standing) Row() Row { return standings[s] }

// keepOne is the way out of two clusters. No host can know which one has the data that matters.
const keepOne = "keep the cluster that has your data (`kvctl status` shows the keys of each): " +
	"stop all hosts of the other, move their directories away, and start them with the Peers of " +
	"the one that you keep; what only the other holds is lost"

var standings = [NumStandings]Row{
	Trusted: {Name: "trusted", May: everything,
		Doc: "The host knows of no problem with its cluster."},
	Listening: {Name: "listening", May: Found | Vote | Forward,
		Doc: "The host has just started, and is checking whether another cluster has the same " +
			"name as its own cluster."},
	NoMajority: {Name: "without a majority", May: Found | Vote | Forward, Fault: true,
		Doc:    "Most voters have lost their disks.",
		Remedy: `see "A quorum that is lost" in docs/tasks/operate.md`},
	Superseded: {Name: "superseded", May: Found | Vote, Fault: true,
		Doc: "The host's cluster has no majority, and some of its voters now belong to " +
			"another cluster.",
		Remedy: keepOne},
	Beside: {Name: "beside another cluster", May: Found | Vote, Fault: true,
		Doc: "Another cluster with the same name is running, and the host's own cluster gives " +
			"way (stops serving).",
		Remedy: "correct Peers if they lead to the other by mistake; otherwise " + keepOne +
			"; if the other is gone for good, restart the hosts of this one"},
	Orphaned: {Name: "orphaned", May: Found | Vote, Fault: true,
		Doc: "The host has no Raft log of its own, and all voters of its cluster have lost their " +
			"logs.",
		Remedy: "if the cluster was recovered, restart this host; otherwise save its data with " +
			"`kvctl backup -stale` to restore from, and then move its directory away; " +
			"what only it holds is lost"},
	LeftBehind: {Name: "left behind", May: Found | Vote, Fault: true,
		Doc: "The host gets no answer from its own cluster, but does get an answer from a " +
			"voter of another cluster.",
		Remedy: "start the voters of its own cluster, or correct the addresses"},
	Misdirected: {Name: "misdirected", May: Found | Vote, Fault: true,
		Doc:    "Most of the addresses in Peers lead to hosts that have a different cluster name.",
		Remedy: "correct the cluster's name, or the addresses in Peers"},
}
