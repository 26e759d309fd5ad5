package local

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/wait"
)

// Env is what the copies of a node need of it.
type Env struct {
	Config *config.Config
	State  *state.Shared
	Tasks  *wait.Tasks
	Link   *uplink.Tracker
	Reads  *read.Server
	Busy   *conflict.BusyKeys
	// WritesOf returns the records that an intent will write, by its stored value.
	WritesOf func(slot cluster.Slot, value []byte) ([]record.Record, error)
}

// Copies gives a node the copies on its host: its own, and those of the host's other nodes.
type Copies struct {
	env Env
	all *sync.Map // its keys are the *Copy that follow a log now
}

// New returns the copies of a node.
func New(env Env) *Copies {
	if env.Config.Copies == nil {
		return &Copies{env, new(sync.Map)}
	}
	return &Copies{env, env.Config.Copies}
}

func (cs *Copies) each(yield func(*Copy) bool) {
	cs.all.Range(func(c, _ any) bool { return yield(c.(*Copy)) })
}

// Any reports whether some node of the host follows a log.
func (cs *Copies) Any() bool {
	for range cs.each {
		return true
	}
	return false
}

// Runs returns how many runs the copies know.
func (cs *Copies) Runs() (all int) {
	for c := range cs.each {
		runs, _ := c.table.Size()
		all += runs
	}
	return all
}

// Committed tells the copies that a version is committed. On an idle link they would hear that only
// some milliseconds later, and the caller's next transaction would wait for it.
func (cs *Copies) Committed(v cluster.Version) {
	for c := range cs.each {
		if c.isOf(v) {
			c.mu.Lock()
			c.committed = max(c.committed, v.LSN())
			c.mu.Unlock()
			c.moved.Notify()
		}
	}
}

// Copy is the store of a replica, for as long as one link applies the log to it. Nothing else
// changes the store meanwhile.
type Copy struct {
	*Copies
	link   *uplink.Link
	onDisk bool
	began  time.Time
	table  *conflict.Table
	moved  wait.Event // more may be settled

	place   atomic.Pointer[place]
	overdue atomic.Int32 // fetches that have taken too long, and have not returned

	mu        sync.Mutex
	ended     bool
	emptied   int    // how many shards the log has emptied
	heard     bool   // it has had a heartbeat
	servesAll bool   // by the primary's last heartbeat
	servedBy  uint64 // likewise the version of its view
	applied   cluster.LSN
	committed cluster.LSN
	changes   changes
	intents   intents
}

// Follow begins a copy. The store shows the log up to at, and is about to get the rest from a link.
// The caller reports that with Heard, Arrive and Applied, and calls End before anything else may
// change the store.
func (cs *Copies) Follow(link *uplink.Link, at cluster.LSN) *Copy {
	c := &Copy{Copies: cs, link: link, began: time.Now(), applied: at}
	c.table = conflict.New(conflict.Options{Busy: cs.env.Busy})
	c.changes.forget(at) // a sync does not tell what is committed
	engine := cs.env.Config.Engine
	_, c.onDisk = engine.(storage.Durable)
	for _, k := range engine.TxnKeys() {
		e, ok, err := engine.Get(k.Slot, k.Key, nil)
		c.ended = c.ended || err != nil
		c.noteIntent(&record.Record{Slot: k.Slot, Key: k.Key, Value: e.Value,
			Tombstone: !ok || e.Tombstone})
	}
	cs.all.Store(c, nil)
	return c
}

// End ends the copy. Reads that are under way fail.
func (c *Copy) End() {
	c.all.Delete(c)
	c.mu.Lock()
	c.ended = true
	c.mu.Unlock()
	c.moved.Notify()
}

// Heard takes a heartbeat, before the records of its frame arrive.
func (c *Copy) Heard(m *wire.Beat) {
	shown := c.shown()
	c.mu.Lock()
	c.committed = max(c.committed, m.Commit)
	c.servesAll = m.ServesAll
	c.servedBy = m.View
	c.heard = true
	c.settle(shown)
	c.mu.Unlock()
	c.moved.Notify()
}

// Arrive takes records before they are applied. It keeps their keys.
//
// It notes the changes first, and breaks the readers second. A read is registered first, and looks
// for changes second. So the read meets the record in one way or the other.
func (c *Copy) Arrive(recs []record.Record) {
	now := time.Since(c.began)
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range recs {
		switch r := &recs[i]; {
		case !record.Hidden(r.Slot, r.Key):
			c.changes.add(r, now)
		case r.Empties():
			c.emptied++
			c.changes.forget(r.LSN)
			c.intents.endAll(r.Slot.Shard())
		default:
			c.noteIntent(r)
		}
	}
	c.table.Break(recs)
}

// noteIntent takes a hidden record, which may begin or end an intent. The caller holds mu.
func (c *Copy) noteIntent(r *record.Record) {
	kind, n, ok := record.ParseTxnKey(r.Slot, r.Key)
	if !ok || kind != record.Intent {
		return
	}
	at := intentRecord{r.Slot, n}
	if r.Tombstone { // the same entry has its writes
		c.intents.end(at)
		return
	}
	writes, err := c.env.WritesOf(r.Slot, r.Value)
	c.ended = c.ended || err != nil
	c.intents.add(at, writes)
	c.table.Break(writes)
}

// Applied reports that the engine has got the log up to an LSN.
func (c *Copy) Applied(lsn cluster.LSN) {
	c.mu.Lock()
	c.applied = lsn
	c.mu.Unlock()
	c.moved.Notify()
}

// shown returns the LSN up to which a disk shows what was applied.
func (c *Copy) shown() cluster.LSN {
	if !c.onDisk {
		return never
	}
	return c.env.Config.Engine.Base().LSN
}

// settle drops the changes that are settled, and returns up to where they are. The caller holds mu.
func (c *Copy) settle(shown cluster.LSN) cluster.LSN {
	lsn := min(c.committed, c.applied, shown)
	c.changes.settle(lsn)
	return lsn
}

func (c *Copy) isOf(v cluster.Version) bool {
	return v.Group() == c.link.Group && v.Epoch() == c.link.Epoch
}

// place is what one view says of the copy.
type place struct {
	routes *routing.Routes
	slots  cluster.SlotSet // none, unless the node is in sync with the link's primary
}

// placeNow returns what the node's present view says.
func (c *Copy) placeNow() *place {
	routes := c.env.State.Routes.Load()
	if p := c.place.Load(); p != nil && p.routes == routes {
		return p
	}
	p, v := &place{routes: routes}, c.env.Config.Coordinator.View()
	if v.Version != routes.Version {
		return p // the routes are about to change
	}
	// Only a member in sync is sure to have emptied the slots that its group has gained.
	g, m, ok := routing.Membership(v, c.env.State.Member())
	if ok && m.InSync && g.ID == c.link.Group && g.Epoch == c.link.Epoch {
		p.slots = g.Slots
	}
	c.place.Store(p)
	return p
}

// isFit reports whether the copy is likely to be current and quick. No guarantee depends on that.
func (c *Copy) isFit() bool {
	return c.link.CaughtUp.Load() && c.overdue.Load() == 0 && !c.env.Reads.HasSickDisk() &&
		time.Since(c.env.Link.LastIO.Load()) < c.env.Config.Lease()
}
