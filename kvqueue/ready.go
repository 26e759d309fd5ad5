package kvqueue

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
)

const (
	// maxEnqueues is how many ready flags a consumer handles at a time.
	maxEnqueues = 16
	// urgentLanes is how many lanes a consumer adds to the run queue while the store is full.
	urgentLanes = 4
	// flagWindow is how many of the oldest flags it chooses from.
	flagWindow = 256
	// stealFlagAfter is how long a ready flag is left to the consumer before this one in its order.
	stealFlagAfter = 4 * stealAfter
	// watchLag is how long a consumer waits for its watch to show its own write.
	watchLag = time.Second
	// setAgainPause keeps a lane whose producers never rest from keeping a consumer busy.
	setAgainPause = 2 * time.Millisecond
)

// readyFlags is a consumer's copy of the ready flags of all lanes. The oldest is handled first, so
// lanes that set theirs all the time starve no other. It does no I/O. Its times are ages of the
// consumer.
type readyFlags struct {
	byKey   map[string]*readyFlag
	pending []*readyFlag // without those that are being handled, or are parked
	// entries has the run-queue entries that the watch has shown, by their lanes' ready flags.
	entries map[string]string
}

type readyFlag struct {
	qkey    string
	hash    uint32
	gone    bool
	parked  bool          // while its lane is in the run queue, where Enqueue would change nothing
	wasSeen bool          // within the window
	from    time.Duration // when its owner may handle it
}

func (fs *readyFlags) add(qkey string) {
	if fs.byKey[qkey] == nil {
		f := &readyFlag{qkey: qkey, hash: crc32.ChecksumIEEE([]byte(qkey))}
		fs.byKey[qkey], fs.pending = f, append(fs.pending, f)
	}
	fs.unpark(qkey)
}

func (fs *readyFlags) unpark(qkey string) {
	if f := fs.byKey[qkey]; f != nil && f.parked {
		f.parked = false
		f.wasSeen = false
		fs.pending = append(fs.pending, f)
	}
}

// noteEntry learns that a run-queue entry was set or deleted.
func (fs *readyFlags) noteEntry(entry string, deleted bool) {
	qkey := rawqueue.ReadyFlags + string(rawqueue.LaneAt(entry))
	if !deleted {
		fs.entries[qkey] = entry
	} else if fs.entries[qkey] == entry {
		delete(fs.entries, qkey)
		fs.unpark(qkey)
	}
}

func (fs *readyFlags) remove(qkey string) {
	if f := fs.byKey[qkey]; f != nil {
		f.gone = true
		delete(fs.byKey, qkey)
	}
}

// putBack ends the handling of a flag. If it is still set at a time, it is handled again.
func (fs *readyFlags) putBack(f *readyFlag, at time.Duration) {
	if fs.byKey[f.qkey] == f {
		f.from, fs.pending = at, append(fs.pending, f)
	}
}

// choose takes up to count ready flags out of the pending ones: the consumer's own, or else those
// that others have left. It also returns how soon it may find more, or never.
func (fs *readyFlags) choose(
	s share, count int, age time.Duration,
) (chosen []*readyFlag, next time.Duration) {
	var window, others []*readyFlag
	size, next := 0, never
	for ; size < len(fs.pending) && len(window) < flagWindow && len(chosen) < count; size++ {
		f := fs.pending[size]
		if f.gone {
			continue
		} else if !f.wasSeen {
			f.wasSeen, f.from = true, age
		}
		rank := s.rank(f.hash)
		if wait := f.from + time.Duration(rank)*stealFlagAfter - age; wait > 0 {
			next = min(next, wait)
		} else if rank == 0 {
			chosen = append(chosen, f)
			continue
		} else {
			others = append(others, f)
		}
		window = append(window, f)
	}
	if len(chosen) == 0 {
		chosen = others[max(0, len(others)-count):] // their owners work from the other end
		window = slices.DeleteFunc(window,
			func(f *readyFlag) bool { return slices.Contains(chosen, f) })
	}
	clear(fs.pending[:size])
	fs.pending = fs.pending[size-len(window):]
	copy(fs.pending, window)
	return chosen, next
}

// enqueued is the end of the handling of a ready flag.
type enqueued struct {
	flag  *readyFlag
	pause time.Duration // before it is handled again
	err   error
}

func (c *consumer) endEnqueue(a enqueued) {
	c.enqueuing--
	if c.urgent == a.flag && errors.Is(a.err, kv.ErrFull) {
		c.urgent = nil
	} else if c.urgent == a.flag {
		c.urgentUntil = c.age() + watchLag
	}
	c.cache.readyFlags.putBack(a.flag, c.age()+a.pause)
}

// mayUseReserve reports whether a further lane may enter the run queue of a full store. The watch
// cache shows a new entry late, so the last such lane must have shown up there. Otherwise entries
// could fill the reserve, and leave no room for the claims that would empty it.
func (c *consumer) mayUseReserve() bool {
	last := c.urgent
	isShown := last == nil || last.gone || c.cache.readyFlags.entries[last.qkey] != ""
	return (isShown || c.age() >= c.urgentUntil) && c.cache.entries.prompts < urgentLanes
}

func (c *consumer) rules() rawqueue.Rules {
	return rawqueue.Rules{Now: hook.NodeOf(c.node).Earliest(), PerLane: c.options.PerLane}
}

// enqueueLanes begins to handle ready flags. That takes no worker. It returns how soon to look
// again.
func (c *consumer) enqueueLanes(ctx context.Context) time.Duration {
	room := maxEnqueues - c.enqueuing
	if !c.mayUseReserve() {
		room-- // in a full store the others fail and rest, so the next urgent lane needs a place
	}
	if len(c.cache.readyFlags.pending) == 0 || room <= 0 {
		return never
	}
	chosen, next := c.cache.readyFlags.choose(c.cache.shareOf(c.session.id, c.workers), room, c.age())
	for _, f := range chosen {
		if c.rules().IsQueued(c.cache.readyFlags.entries[f.qkey]) {
			f.parked, next = true, 0
			continue
		}
		c.enqueuing++
		urgent := c.mayUseReserve()
		if urgent {
			c.urgent, c.urgentUntil = f, never
		}
		c.tasks.Go(func() {
			pause := setAgainPause
			gone, err := c.store.Enqueue(ctx, c.node, f.qkey, c.rules(), urgent)
			if err != nil {
				c.restAfter(ctx, "enqueue a lane", err)
			} else if gone {
				pause = watchLag // the watch will show that
			}
			c.enqueued <- enqueued{f, pause, err}
		})
	}
	return next
}
