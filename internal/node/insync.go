package node

import (
	"container/heap"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/sched"
	"github.com/hessonite/kv/internal/wait"
)

// reign is a leader term: the time during which this node, in this incarnation, leads a group. It
// tracks which members have acknowledged what, derives the commit point from that, and wakes the
// requests that wait for it. It survives a loss of the lease (fence, unfence), but not a change of
// epoch.
//
// Lock order: a shard's lock, then ring.mu. reign.mu is taken alone or before ring.mu.
type reign struct {
	group     cluster.GroupID
	epoch     cluster.Epoch
	id        cluster.ReignID
	first     cluster.LSN // the first LSN that it may assign
	inherited cluster.LSN // end of the log that it took over
	self      cluster.MemberID
	ring      *replog.Log

	// commit is the commit point as last computed. It never goes back. It is not kept up to date
	// while solo is set.
	commit atomic.Uint64
	// solo means that only this node is required, and its store is in memory. Then the commit point
	// is the log's end.
	solo   atomic.Bool
	fenced atomic.Bool // see fence
	// drained is where the log ended when all of it was committed and the lease was valid, before a
	// hand-over. Writes up to there may be acknowledged, however late their goroutines get to it.
	drained atomic.Uint64
	// gained is where the log ended when the reign last asked for more slots. A try from before
	// that may have been repeated at a group that had the slots meanwhile.
	gained atomic.Uint64
	late   lateTries
	// writeLimit slows writers down while they are faster than a sync. It is nil otherwise.
	writeLimit atomic.Pointer[wait.Limiter]
	// inSync is the size of the in-sync set in the view, with this node, and hosts is how many
	// hosts run its members. They are set under mu. Each write may read them, without it.
	inSync, hosts atomic.Int32

	durable bool // records count as held by this node only once its store has committed them

	mu        sync.Mutex
	own       cluster.LSN                    // if durable: what this node's store has committed
	locals    wait.LSNHeap                   // if durable: requests that wait for that alone
	required  map[cluster.MemberID]*required // without this node
	outrun    map[cluster.MemberID]int64     // see outran
	gone      map[cluster.MemberID]bool      // members that are gone; see rollCall
	sidelined map[cluster.MemberID]absence   // starved members; see insync_sideline.go
	slowFor   *session                       // the session that writeLimit is for; nil without one
	waiters   wait.LSNHeap                   // requests that wait for the commit point
	spare     sync.Pool                      // of *waiter
}

// required is a member whose acknowledgement the commit point waits for. The member is in the
// in-sync set that the view shows, or it was proposed for the set and is not known to have been
// refused, or it is about to be proposed.
type required struct {
	acked cluster.LSN
	heard bool      // it has sent an acknowledgement in this reign
	lacks bool      // see findLacking
	since time.Time // last sign of progress, or when the member became required
	// growing means that the member has caught up and is on its way into the set. It has yet to be
	// proposed, or to be proposed again if that was refused.
	growing bool
	inView  bool // the view shows it in the set
	// proposed means that its entry was proposed. While the outcome is unknown, the member stays
	// required.
	proposed bool
	// version is the version of the group on which the member was proposed. The outcome is known
	// when the view shows a higher one.
	version  uint64
	repeated bool // proposed on that version before, with an unknown outcome
}

func newReign(
	group cluster.Group, self cluster.MemberID, r *replog.Log, durable bool, now time.Time,
) *reign {
	_, end := r.Bounds()
	g := &reign{
		inherited: end, durable: durable, own: end, group: group.ID, epoch: group.Epoch,
		id: group.Reign, first: group.First, self: self, ring: r,
		required: map[cluster.MemberID]*required{}, gone: map[cluster.MemberID]bool{},
		sidelined: map[cluster.MemberID]absence{},
	}
	g.observe(group, now)
	return g
}

// observe takes over the in-sync set of a newer view.
func (g *reign) observe(group cluster.Group, now time.Time) {
	if group.ID != g.group || group.Epoch != g.epoch {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	// A write must never count more members than it has waited for. So the figures fall before the
	// commit point moves, and rise afterwards.
	size, hosts := int32(len(group.InSync())), int32(hostsInSync(group))
	g.inSync.Store(min(size, g.inSync.Load()))
	g.hosts.Store(min(hosts, g.hosts.Load()))
	defer g.inSync.Store(size)
	defer g.hosts.Store(hosts)
	seen := map[cluster.MemberID]bool{}
	for _, m := range group.Members {
		if !m.InSync || m.MemberID == g.self {
			continue
		}
		seen[m.MemberID] = true
		r := g.required[m.MemberID]
		if r == nil {
			r = &required{since: now}
			g.required[m.MemberID] = r
		}
		r.inView, r.proposed, r.growing = true, false, false
	}
	for id := range g.gone {
		if m, ok := group.Member(id.Node); !ok || m.MemberID != id {
			delete(g.gone, id)
		}
	}
	for id, r := range g.required {
		if seen[id] {
			continue
		}
		r.inView = false
		// The group has moved on from the version of the proposal. Either the proposal was applied,
		// which the view would show, or it is refused for ever.
		if group.Version > r.version {
			r.proposed = false
		}
		if !r.proposed && !r.growing {
			delete(g.required, id)
		}
	}
	g.recallForLocked(group, nil, now) // before the commit point moves without a member that left
	g.advance()
}

// require makes a member required from now on. It is called before the member's entry into the
// in-sync set is proposed. It returns where the log ends a moment later: the member may be proposed
// only once it has applied the log up to there. On disk, a record may be committed and acknowledged
// a moment before the log shows it to replicas.
func (g *reign) require(id cluster.MemberID, now time.Time) cluster.LSN {
	g.mu.Lock()
	if r := g.required[id]; r == nil {
		g.required[id] = &required{since: now, growing: true}
		g.advance()
	} else if !r.inView {
		// An earlier proposal has an unknown outcome. If it was refused, there will be another.
		r.growing = true
	}
	g.mu.Unlock()
	_, end := g.ring.Bounds()
	return max(end, cluster.LSN(g.commit.Load()))
}

// propose records that the entry of a required member is being proposed on a version of the group.
func (g *reign) propose(id cluster.MemberID, version uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.required[id]; r != nil && !r.inView {
		r.repeated = r.proposed && r.version == version
		r.proposed, r.version = true, max(r.version, version)
	}
}

// refused records that the proposal on that version is known to have been refused. Then earlier
// proposals of unknown outcome on lower versions are refused too. But an earlier one on the same
// version may have been applied, and be the very reason for the refusal. Only the view can tell.
func (g *reign) refused(id cluster.MemberID, version uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.required[id]; r != nil && r.version == version && !r.repeated {
		r.proposed = false
	}
}

// unrequire ends the requirement, unless the view shows the member in the set, or a proposal of
// unknown outcome may still bring it there, or it is recalled.
func (g *reign) unrequire(id cluster.MemberID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	if r == nil || g.sidelined[id].recalled {
		return
	}
	r.growing = false
	if !r.inView && !r.proposed {
		delete(g.required, id)
		g.advance()
	}
}

// requires reports whether the member must apply a record before the record is acknowledged.
func (g *reign) requires(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.required[id] != nil
}

// admits reports whether the member is in the in-sync set or on its way there. A member may be
// required and be neither: its entry was given up while the outcome of the proposal was unknown.
// Nothing proposes such a member until it catches up again.
func (g *reign) admits(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return r != nil && (r.inView || r.growing)
}

// counts reports whether the latest view that this reign has seen shows the member in sync.
func (g *reign) counts(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return r != nil && r.inView
}

// reached reports whether a required member's base has reached lsn.
func (g *reign) reached(id cluster.MemberID, lsn cluster.LSN) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return r != nil && r.acked >= lsn
}

// position returns the LSN that a required member has acknowledged. It returns 0 for others.
func (g *reign) position(id cluster.MemberID) cluster.LSN {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.required[id]; r != nil {
		return r.acked
	}
	return 0
}

// ack records that a member's base has reached lsn.
func (g *reign) ack(id cluster.MemberID, lsn cluster.LSN, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.gone, id)
	r := g.required[id]
	if r == nil {
		return
	}
	if r.heard, r.lacks = true, false; lsn > r.acked {
		r.acked, r.since = lsn, now
		g.advance()
	}
}

// awaits reports whether a member in sync has yet to get in touch with this reign, and is not gone.
func (g *reign) awaits(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.required[id]
	return r != nil && r.inView && !r.heard && !g.gone[id]
}

// lives records that part of a record has arrived at a member since it last acknowledged one. A
// large record takes its time on a slow link, which must not make the member a laggard.
func (g *reign) lives(id cluster.MemberID, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.required[id]; r != nil {
		r.since = now
	}
}

// setGone records whether a member is gone, and reports whether that has changed.
func (g *reign) setGone(id cluster.MemberID, gone bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	was := g.gone[id]
	if gone {
		g.gone[id] = true
	} else {
		delete(g.gone, id)
	}
	return was != gone
}

// isGone reports whether a member counts as gone.
func (g *reign) isGone(id cluster.MemberID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.gone[id]
}

// expects reports whether there are members that may disappear, or come back.
func (g *reign) expects() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.inSync.Load() > 1 || len(g.gone) > 0
}

// laggards returns the required members that hold up the commit point: those that lack some of the
// log, and have neither acknowledged nor received any more of it for the duration patience. It also
// returns those that are gone, or have lost records.
func (g *reign) laggards(
	now time.Time, patience time.Duration, d cluster.Delays,
) []cluster.MemberID {
	_, end := g.ring.Bounds()
	g.mu.Lock()
	defer g.mu.Unlock()
	var out []cluster.MemberID
	for id, r := range g.required {
		if g.gone[id] || r.lacks {
			out = append(out, id)
			continue
		}
		if r.acked >= end {
			r.since = now
			continue
		}
		if now.Sub(r.since) >= sched.Stretch(patience, d.With(id.Node)) {
			out = append(out, id)
		}
	}
	return out
}

// advance computes the commit point, and wakes the requests whose LSN it has reached. The caller
// holds mu.
func (g *reign) advance() {
	if len(g.required) == 0 && !g.durable {
		g.solo.Store(true)
		g.waiters.End(nil)
		g.ring.Commits.Notify()
		return
	}
	if g.solo.Swap(false) {
		// Until now the set was this node alone. So everything that is in the log at this moment is
		// on every member of it.
		_, end := g.ring.Bounds()
		g.commit.Store(max(g.commit.Load(), uint64(end)))
	}
	low := cluster.LSN(1<<63 - 1)
	if g.durable {
		low = g.own
	}
	for _, r := range g.required {
		low = min(low, r.acked)
	}
	if uint64(low) <= g.commit.Load() {
		return
	}
	g.commit.Store(uint64(low))
	g.waiters.Wake(low)
	g.ring.Commits.Notify()
}

// committedHere records up to where this node's own store has committed.
func (g *reign) committedHere(lsn cluster.LSN) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if lsn > g.own {
		g.own = lsn
		g.locals.Wake(lsn)
		g.advance()
	}
}

// committed returns the commit point.
func (g *reign) committed() cluster.LSN {
	if g.solo.Load() {
		_, end := g.ring.Bounds()
		return end
	}
	return cluster.LSN(g.commit.Load())
}

func (g *reign) drainedTo() cluster.LSN { return cluster.LSN(g.drained.Load()) }

// wait waits until the commit point has reached lsn and the end of the inherited log. A new primary
// must answer nothing before every member in sync holds the log that it took over. Errors match
// ErrUnconfirmed.
func (g *reign) wait(ctx context.Context, lsn cluster.LSN) error {
	if g.solo.Load() {
		return g.live(lsn)
	}
	lsn = max(lsn, g.inherited)
	if cluster.LSN(g.commit.Load()) >= lsn {
		return g.live(lsn)
	}
	g.mu.Lock()
	if err := g.live(lsn); err != nil {
		g.mu.Unlock()
		return err
	}
	if g.solo.Load() || cluster.LSN(g.commit.Load()) >= lsn {
		g.mu.Unlock()
		return nil
	}
	return g.await(ctx, lsn, &g.waiters)
}

// waited reports whether anything waits for the commit point.
func (g *reign) waited() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.waiters) > 0
}

// waitHere waits until this node's own store has committed lsn. Errors match ErrUnconfirmed.
func (g *reign) waitHere(ctx context.Context, lsn cluster.LSN) error {
	if !g.durable {
		return nil
	}
	g.mu.Lock()
	if g.own >= lsn {
		g.mu.Unlock()
		return nil
	}
	if g.fenced.Load() {
		g.mu.Unlock()
		return errFencedWait
	}
	return g.await(ctx, lsn, &g.locals)
}

// await waits for lsn in one of the heaps. The caller holds mu, and await releases it.
func (g *reign) await(ctx context.Context, lsn cluster.LSN, in *wait.LSNHeap) error {
	w := g.waiter()
	w.LSN = lsn
	heap.Push(in, w)
	g.mu.Unlock()
	select {
	case err := <-w.Done:
		g.spare.Put(w)
		return err
	case <-ctx.Done():
	}
	g.mu.Lock()
	if w.Index >= 0 {
		heap.Remove(in, w.Index)
	}
	g.mu.Unlock()
	select {
	case err := <-w.Done: // it was woken at the same moment
		g.spare.Put(w)
		return err
	default:
	}
	g.spare.Put(w)
	return kverr.Both(kverr.ErrUnconfirmed, ctx.Err())
}

var errFencedWait = kverr.Both(kverr.ErrUnconfirmed, kverr.ErrFenced)

// live returns the error for a wait that can no longer succeed, or nil. What a hand-over has
// drained was committed with a valid lease, so a wait for it succeeds even if it begins late.
func (g *reign) live(lsn cluster.LSN) error {
	if g.fenced.Load() && lsn > g.drainedTo() {
		return errFencedWait
	}
	return nil
}

// fence closes the gate of the log, and ends every wait with ErrUnconfirmed.
func (g *reign) fence() {
	g.ring.CloseGate()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fenced.Store(true)
	g.waiters.End(errFencedWait)
	g.locals.End(errFencedWait)
}

// unfence lets the reign continue after its lease was lost and granted again in the same epoch.
func (g *reign) unfence() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fenced.Store(false)
	g.ring.OpenGate(g.epoch, g.first)
}

// hold closes the gate of the log for a while. resume opens it again.
func (g *reign) hold() { g.ring.CloseGate() }

func (g *reign) resume() { g.ring.OpenGate(g.epoch, g.first) }

// versionAt returns the version of the record at an LSN of this node's store.
func (n *Node) versionAt(r *reign, lsn cluster.LSN) cluster.Version {
	if r != nil && lsn >= r.first {
		return r.version(lsn)
	}
	return n.engine.Base().History.VersionAt(lsn)
}
