package uplink

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/transport"
)

// Touch records progress of the attempt, which postpones the deadline of its phase.
func (l *Tracker) Touch() { l.progress.Store(time.Now()) }

// Gained records that the attempt has come closer to its end. That also postpones the moment at
// which a joining node gives up (SyncPatience). A retry alone does not count.
func (l *Tracker) Gained() {
	now := time.Now()
	l.progress.Store(now)
	l.bytesAt.Store(now)
}

// LastProgress returns the time of the last Touch or Gained.
func (l *Tracker) LastProgress() time.Time { return l.progress.Load() }

// LastBytes returns the time of the last Gained.
func (l *Tracker) LastBytes() time.Time { return l.bytesAt.Load() }

// CommitPoint is the commit point that a primary has reported to this replica, with the epoch of
// its term.
type CommitPoint struct {
	Epoch cluster.Epoch
	LSN   cluster.LSN
}

// CommitTold returns the commit point of the primary's last heartbeat.
func (l *Tracker) CommitTold() CommitPoint {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.told
}

// Link is what others see of one attempt's link to the primary.
type Link struct {
	Group     cluster.GroupID
	Epoch     cluster.Epoch
	Stream    transport.Stream // set before the link is up
	Probes    Prober
	CaughtUp  atomic.Bool // the replica has caught up
	KeepIndex atomic.Bool // the last beat has asked the replica to keep its key index

	Done    chan struct{} // closed when the attempt has ended
	AckWake chan struct{} // holds a token when an acknowledgement is due
}

// Tracker is what a member knows of its primary, as measured on the link itself, and how current
// its own data is.
type Tracker struct {
	Applied    wait.Event // the base has advanced, or is known to be fresher
	LastCommit lastCommit

	cfg     *config.Config
	state   *state.Shared
	age     dataAge
	awaited versionWaiters

	mu        sync.Mutex
	a         *Link
	group     cluster.GroupID
	downSince time.Time
	end       cluster.LSN
	committed cluster.LSN
	told      CommitPoint // for backups and watches

	// Parted is the attempt that a split has ended, until another one has caught up. Reads go to
	// the primary meanwhile.
	Parted atomic.Pointer[Link]

	LastIO clock.Moment // of the last frame
	// served is the version of the view by which the primary serves, as last reported; 0: not
	// reported.
	served   atomic.Uint64
	progress clock.Moment // of the last progress of an attempt
	bytesAt  clock.Moment // of the last bytes of a sync
}

// New returns the tracker of a node that has no link yet.
func New(cfg *config.Config, s *state.Shared) *Tracker {
	l := &Tracker{cfg: cfg, state: s}
	disk, _ := cfg.Engine.(storage.Durable)
	l.LastCommit.load(disk)
	return l
}

// Status returns the health of the link.
func (l *Tracker) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Status{Up: l.a != nil, DownSince: l.downSince, LastIO: l.LastIO.Load()}
}

// Up records that a link has been accepted.
func (l *Tracker) Up(a *Link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Positions in the log of another group mean nothing in this one.
	l.a, l.downSince = a, (time.Time{})
	if l.group != a.Group {
		l.group = a.Group
		l.end = 0
		l.committed = 0
		l.served.Store(0)
	}
}

// Down records that a link has ended, unless another one has replaced it.
func (l *Tracker) Down(a *Link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.a == a {
		l.a, l.downSince = nil, time.Now()
	}
}

// Link returns the link that is up, or nil.
func (l *Tracker) Link() *Link {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.a
}

// Heard records that a frame has arrived.
func (l *Tracker) Heard(int) { l.LastIO.Store(time.Now()) }

// Beat records a heartbeat of the primary.
func (l *Tracker) Beat(m wire.Beat) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end, l.committed = m.End, max(l.committed, m.Commit)
	l.told = CommitPoint{m.Stamp.Epoch, m.Commit}
	l.served.Store(m.View)
}

// ServedBy returns the version of the view by which the primary serves, as last reported. It is not
// known before the first heartbeat of the link.
func (l *Tracker) ServedBy() (version uint64, ok bool) {
	version = l.served.Load()
	return version, version != 0 && l.Parted.Load() == nil
}

// Commit returns the highest commit point that the primary has reported.
func (l *Tracker) Commit() cluster.LSN {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.committed
}

// Status is the health of the link to the primary.
type Status struct {
	Up        bool
	DownSince time.Time
	LastIO    time.Time
}

// WakeAck asks for an acknowledgement to be sent. It does not wait.
func (a *Link) WakeAck() {
	select {
	case a.AckWake <- struct{}{}:
	default:
	}
}
