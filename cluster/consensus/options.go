package consensus

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/names"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/transport"
)

// Peer is a voter: its node ID and the address of its transport.
type Peer struct {
	ID   string
	Addr string
}

// Options configure a coordinator.
type Options struct {
	// ID is the ID of the node that the coordinator serves. If the coordinator is a voter, it is
	// the voter's ID too.
	ID string
	// Dir is the directory of a voter's log and snapshots. Nothing else may be stored there. It may
	// lie beside the node's directory, but not inside it. Use a fast disk.
	Dir string
	// Volatile allows a voter without Dir, for tests. Everything that such a voter has promised is
	// lost with its process. If a majority restarts at the same time, it may decide differently
	// what was already decided. Even a single voter that comes back under its ID may vote twice.
	Volatile bool
	// Transport connects the coordinators. The coordinator does not close it. The nodes may share
	// it.
	Transport transport.Transport
	// Peers are the first voters, three or five. A single voter needs no others to decide, but
	// nobody can replace it either. The list must be the same on all voters. Other nodes need the
	// same voters, but may list them in another order, to watch the view at different ones.
	//
	// The listed voters that have no state yet bootstrap the cluster together, once a majority of
	// them is up and none of those knows of a cluster. Once there is state, the list only says
	// which nodes to ask first: a voter also knows the others from its log, and any coordinator
	// from its last call of Voters.
	Peers []Peer
	// Seeds are further addresses at which voters may be found. It need not be known which voter is
	// at which address: the node that answers says who it is. With seeds, voters find each other
	// even after all of them have moved.
	Seeds []string
	// Voter makes the node a voter although Peers does not list it. It waits until AddVoter adds
	// it.
	Voter bool
	// Passive is for a node that is no voter, sends no heartbeats, and may come and go by the
	// hundred. The coordinator keeps one stream, to a voter that it picks at random. There it
	// learns the view and the leader. If the votes move, it looks for them at the view's hosts.
	Passive bool
	// Readmit lets a voter of Peers that has lost its disk come back under the same ID, without an
	// operator. The remaining majority removes the old voter and admits the new disk, which gets
	// its vote when it has the log. The old disk never votes in its place. Without Readmit, such a
	// voter reports ErrStateLost. Set it on all hosts.
	//
	// A voter whose files are damaged moves them to "damaged" in Dir, and comes back in the same
	// way. Without Readmit, or without another voter in Peers, Open returns ErrDamaged.
	//
	// With it, if another node answers at a voter's address, requests keep trying.
	Readmit bool
	// StandBy lets MoveVotes give this node a vote, and take it away. Without a vote it follows the
	// voters as any other node does. It needs Readmit and Dir, and Voter unless Peers lists it.
	// Such a voter bootstraps no cluster while a peer listens and has not opened its coordinator.
	StandBy bool
	// Returning says that this host may have been in a cluster, although Dir is empty. It then
	// bootstraps one only when all of Peers answer and know of none, since one that is down may
	// have the log. It needs Dir, which keeps a note of it.
	Returning bool
	// NeverFound keeps a voter of Peers from bootstrapping a cluster, and from helping others to.
	// It waits for one that exists, such as a restored one. It needs Dir, which keeps a note of it.
	NeverFound bool
	// Generation is the generation of the cluster that the node served before, as Status reported
	// it. With it, the node never follows another cluster by itself, whichever voter answers first.
	// Zero means that it has served no cluster. A voter knows the generation from its log. Recover
	// begins a new generation.
	Generation cluster.ID
	// Cluster holds the settings of leases and failover. Those of the voter that leads apply, so a
	// rolling restart may change Lease. The coordinator sets Cluster.AutoFailover from
	// ManualFailover.
	Cluster cluster.Options
	// ManualFailover leaves failovers to an operator, who calls Failover. Without it, the
	// coordinator fails a group over by itself when its primary is gone. It must be the same on all
	// voters.
	ManualFailover bool
	// Timing determines how fast voters notice that their leader is gone. The zero value is ForLAN.
	Timing Timing
	// Logger receives the log. The default is no log.
	Logger hclog.Logger

	testHooks
	// later is for tests: a kind of entry that this voter reads and others do not.
	later byte
	// level is the feature level that this voter knows. Tests use older ones.
	level uint32

	snapshotEvery time.Duration // for tests; 0: snapshotInterval
}

// testHooks keeps the name of the embedded field unexported.
type testHooks = private.Part[hooks]

type hooks struct {
	disk.Hooks
	Wall func() time.Time // replaces the host's wall clock
	// Admits, if set, reports whether a view lists this process.
	Admits func(cluster.View) bool
	// Hosted says that the nodes of this host run in this process, and never without this voter.
	// Each has locked its directory before it announces itself.
	Hosted bool
}

// fs returns what changes the voter's files.
func (o *Options) fs() disk.FS { return private.Of(&o.testHooks).FS }

// Timing holds the timing settings of Raft.
type Timing struct {
	// Heartbeat is how long a voter hears nothing from the leader before it stands for election.
	// Default: 500 ms. At least 10 ms. An election takes several writes in a row, so it should be
	// at least four times as long as a write to a voter's disk. While a voter is starved
	// (cluster.Delays), all wait for 16 times its delay if that is longer, and for 32 s at most.
	Heartbeat time.Duration
	// Snapshot is how many entries the log may hold beyond the last snapshot. Default: 4096.
	Snapshot uint64
}

// ForLAN returns the Timing for voters in one network, which is the default.
func ForLAN() Timing { return Timing{Heartbeat: 500 * time.Millisecond, Snapshot: 4096} }

// ForTests returns a Timing with fast elections. On a busy machine it causes too many of them.
func ForTests() Timing { return Timing{Heartbeat: 50 * time.Millisecond, Snapshot: 4096} }

// Validate returns all faults at once. Each matches cluster.ErrInvalid.
func (o Options) Validate() error {
	var errs []error
	fault := func(f string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: "+f, append([]any{cluster.ErrInvalid}, args...)...))
	}
	if o.ID == "" || len(o.ID) > cluster.MaxNodeID {
		fault("Options.ID has %d bytes; give the node's ID", len(o.ID))
	}
	if o.Transport == nil {
		fault("Options.Transport is missing")
	} else if t, ok := o.Transport.(transport.Identified); ok && string(t.NodeID()) != o.ID {
		fault("Options.ID is %q, and Options.Transport answers as %q; give both the node's ID",
			o.ID, t.NodeID())
	}
	o.checkPeers(fault)
	if o.votes() && o.Dir == "" && !o.Volatile {
		fault("Options.Dir is empty; a voter without a disk forgets what it has promised " +
			"(Volatile allows it, for tests)")
	}
	if !o.votes() && o.Dir != "" && len(o.Peers) > 0 {
		fault("Options.Dir is set, as for a voter, and Options.Peers lists %s, not %q; "+
			"correct one of them, or set Options.Voter for one that is added later",
			peerNames(o.Peers), o.ID)
	}
	if o.Passive && o.votes() {
		fault("Options.Passive is set for a voter")
	}
	if o.StandBy && (!o.Readmit || o.Dir == "") {
		fault("Options.StandBy needs Options.Readmit and Options.Dir")
	}
	if o.NeverFound && o.Dir == "" {
		fault("Options.NeverFound needs Options.Dir")
	}
	if o.Timing.Heartbeat != 0 && o.Timing.Heartbeat < 10*time.Millisecond {
		fault("Options.Timing.Heartbeat is %v; at least 10 ms", o.Timing.Heartbeat)
	}
	return errors.Join(append(errs, o.Cluster.Validate())...)
}

// checkPeers reports faults in the list of voters. The list is written into Raft's log when the
// cluster is bootstrapped, and a fault would go unnoticed until a node has to dial that voter.
func (o Options) checkPeers(fault func(string, ...any)) {
	if len(o.Peers) == 0 {
		fault("Options.Peers is empty; list the voters")
	}
	check := func(string) error { return nil }
	if t, ok := o.Transport.(transport.AddrChecker); ok {
		check = t.CheckAddr
	}
	ids, addrs := map[string]bool{}, map[string]string{}
	for _, p := range trimmed(o.Peers) {
		other, taken := addrs[p.Addr]
		switch {
		case p.ID == "" || p.Addr == "" || ids[p.ID]:
			fault("Options.Peers holds %q at %q; each voter needs an ID of its own and an address",
				p.ID, p.Addr)
		case taken:
			fault("Options.Peers has %q and %q at one address, %s; each voter has its own",
				other, p.ID, p.Addr)
		default:
			if err := check(p.Addr); err != nil {
				fault("Options.Peers, the address of %q: %w", p.ID, err)
			}
		}
		ids[p.ID], addrs[p.Addr] = true, p.ID
	}
	for _, addr := range o.Seeds {
		if err := check(strings.TrimSpace(addr)); err != nil {
			fault("Options.Seeds: %w", err)
		}
	}
	for _, p := range o.Peers {
		if !ids[o.ID] && names.Alike(p.ID, o.ID) {
			fault("Options.Peers lists %q, not %q, which is Options.ID; write both alike",
				p.ID, o.ID)
		}
	}
}

// trimmed returns the peers without blanks around their addresses.
func trimmed(peers []Peer) []Peer {
	peers = slices.Clone(peers) // the list stays the caller's
	for i := range peers {
		peers[i].Addr = strings.TrimSpace(peers[i].Addr)
	}
	return peers
}

func peerNames(peers []Peer) string {
	var all []string
	for _, p := range peers {
		all = append(all, strconv.Quote(p.ID))
	}
	return strings.Join(all, ", ")
}

// votes reports whether the node is a voter.
func (o Options) votes() bool {
	if o.Voter {
		return true
	}
	for _, p := range o.Peers {
		if p.ID == o.ID {
			return true
		}
	}
	return false
}

func (o Options) withDefaults() Options {
	o.Cluster.AutoFailover = !o.ManualFailover
	o.Peers = trimmed(o.Peers)
	o.Seeds = slices.Clone(o.Seeds)
	for i, addr := range o.Seeds {
		o.Seeds[i] = strings.TrimSpace(addr)
	}
	if o.Timing.Heartbeat == 0 {
		o.Timing.Heartbeat = ForLAN().Heartbeat
	}
	if o.Timing.Snapshot == 0 {
		o.Timing.Snapshot = ForLAN().Snapshot
	}
	if o.Cluster.Lease == 0 {
		o.Cluster.Lease = cluster.DefaultLease
	}
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	if o.level == 0 {
		o.level = cluster.MaxLevel
	}
	hooks := private.Of(&o)
	if hooks.FS == nil {
		hooks.FS = disk.OS{}
	}
	if hooks.BeforeWrite == nil {
		hooks.BeforeWrite = func() error { return nil }
	}
	return o
}
