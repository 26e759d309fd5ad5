package badger

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
	"github.com/hessonite/kv/internal/yield"
)

// Badger frees the space of a long value only when a compaction has met the entry that replaced it.
// With few keys there is no compaction, and a single value that is replaced again and again fills
// the disk. So the engine frees the space itself.
//
// Values are written in the order of the transactions. So everything in the older value logs has a
// version up to some sequence number. When most of these logs is dead, the engine renews the rest:
// ordinary transactions write it again. Then the logs are removed as a whole.
//
// The longer that waits, the less is left to renew; WorthRenewing decides. While others write, the
// logs take up to two and a half times the live data, apart from the log that is being written.

const (
	// renewEvery is how often the engine looks at the value logs. renewStep is how much they must
	// have grown, or how much of them must have died, since the last pass over the keys before
	// there is another one.
	renewEvery = time.Second
	renewStep  = 32 << 20
	// renewRun is how many bytes one transaction renews. Writers can commit between two of these.
	renewRun = 2 << 20
	// lookShare bounds the time that passes over the keys take: to one part in lookShare.
	lookShare = 20
	// politeKeys is how many keys a pass looks at before it lets others run. Without that, a writer
	// may have to wait until the scheduler takes the processor away, 10 ms later.
	politeKeys = 32
	// Others are busy if they write busyBytes within calmAfter.
	busyBytes = 1 << 20
	calmAfter = 30 * time.Second
)

// renewal is how far this work has come. Only the sweeper uses it.
type renewal struct {
	of    *content
	ends  []vlog.End
	left  int64     // size of the finished value logs at the last pass
	dead  int64     // content.dead at the last pass
	again time.Time // when there may be another pass
	full  bool      // the disk was full at the last pass
	wrote int64     // Engine.written when others were last busy
	calm  time.Time // from then on they are not
	later bool      // the last pass has left something for that time
	spent *vlog.End // nothing in the logs up to here is live any more
	past  uint64    // once all readers are here, nobody looks for anything in these logs

	// dropped are value logs that Badger has yet to remove. It waits until nobody reads anything.
	dropped map[uint64]bool
}

// renew does the next part of the work, if any is due.
func (e *Engine) renew(r *renewal, c *content) error {
	if r.of != c {
		*r = renewal{of: c, ends: vlog.DecodeEnds(c.id, e.dir.Ends()), dropped: map[uint64]bool{}}
	}
	logs, newest, err := finishedLogs(c.dir)
	if err != nil || len(logs) == 0 {
		return err
	}
	if err := e.noteEnds(r, newest); err != nil {
		return err
	}
	if r.spent != nil {
		return e.dropSpent(r, c)
	}
	total := int64(0)
	for id, size := range logs {
		if r.dropped[id] {
			delete(logs, id)
			continue
		}
		total += size
	}
	dead, full := c.dead.Load(), e.space.Full.Load()
	if now := e.written.Load(); now-r.wrote >= busyBytes {
		r.wrote, r.calm = now, time.Now().Add(calmAfter)
	}
	busy := !full && time.Now().Before(r.calm)
	if full && !r.full || r.later && !busy { // more is worth it now
		r.left, r.dead, r.again = 0, 0, time.Time{}
	}
	r.full = full
	if max(total-r.left, dead-r.dead) < renewStep || time.Now().Before(r.again) {
		return nil
	}
	began := time.Now()
	live, err := c.liveLong(r.ends, e.quit)
	if err != nil {
		return err
	}
	r.again = time.Now().Add(lookShare * time.Since(began))
	use := vlog.Usage{Ends: r.ends, Live: live, Sizes: logs}
	end, ok, later := use.WorthRenewing(e.spaceToRenew(c), busy)
	r.later = later
	if !ok {
		_, worthIt, more := use.WorthRenewing(math.MaxInt64, busy)
		r.later = r.later || more
		if !worthIt {
			r.left, r.dead = total, dead
		} // otherwise look again soon: there may be space then
		return nil
	}
	if err := e.renewUpTo(r, end.Seq); err != nil {
		return err
	}
	r.left, r.dead = total, dead
	r.spent, r.past = &end, c.readSeq.Load()
	return e.dropSpent(r, c)
}

// finishedLogs returns how much of the disk each value log takes that is no longer written, and the
// number of the one that is.
func finishedLogs(dir string) (sizes map[uint64]int64, newest uint64, err error) {
	logs, err := vlog.List(dir)
	if err != nil {
		return nil, 0, err
	}
	sizes = map[uint64]int64{}
	for id, info := range logs {
		newest = max(newest, id)
		sizes[id] = datadir.TakenBytes(info)
	}
	delete(sizes, newest)
	return sizes, newest, nil
}

// spaceToRenew returns how much may be renewed before anything is freed. That must not cause writes
// to be refused. Once they are, it may use the reserve, but not what deletions need. It leaves the
// reserve alone as long as somebody captures a shard, because nothing can be freed before that
// ends.
func (e *Engine) spaceToRenew(c *content) int64 {
	free, err := e.space.ReadFree()
	if err != nil || e.o.MinFree < 0 {
		return math.MaxInt64
	}
	c.mu.RLock()
	captured := len(c.captures) > 0
	c.mu.RUnlock()
	least := 2 * e.o.MinFree
	if e.space.Full.Load() && !captured {
		least = e.o.MinFree
	}
	space := free - least
	return max(space-space/8, 0) // others take some meanwhile
}

var errQuit = errors.New("the engine is being closed")

// eachLong calls f with every key whose value is in a value log, until f returns an error.
func (c *content) eachLong(quit <-chan struct{}, f func(it *badger.Item) error) (err error) {
	defer c.guard(faults(), &err)
	p := c.pins.Begin()
	defer c.pins.End(p)
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	var others yield.Turn
	n := 0
	for it.Seek(layout.DataStart); it.Valid(); it.Next() {
		if n++; n%politeKeys == 0 {
			others.Give()
		}
		select {
		case <-quit:
			return errQuit
		default:
		}
		if !inValueLog(it.Item()) || c.leftOver(txn, it.Item()) {
			continue
		}
		if err := f(it.Item()); err != nil {
			return err
		}
	}
	return nil
}

// inValueLog reports whether a value is in a value log. For an entry, its flag says so. For the
// engine's own keys, the size does: of a value in the value log, Badger reports a little more than
// the real size.
func inValueLog(it *badger.Item) bool {
	if it.Key()[0] == layout.MetaPrefix {
		return it.ValueSize() >= layout.ValueThreshold
	}
	return it.UserMeta()&layout.FlagLong != 0
}

// liveLong returns, for each end, how many bytes are live between the end before it and this one.
func (c *content) liveLong(ends []vlog.End, quit <-chan struct{}) ([]int64, error) {
	live := make([]int64, len(ends))
	err := c.eachLong(quit, func(it *badger.Item) error {
		i, _ := slices.BinarySearchFunc(ends, it.Version(), func(en vlog.End, version uint64) int {
			if en.Seq < version {
				return -1
			}
			return 1
		})
		if i < len(ends) {
			live[i] += it.EstimatedSize()
		}
		return nil
	})
	return live, err
}

// renewUpTo renews every live value with a version up to seq. It reads the values itself, so that
// writers have to wait only while they are written.
func (e *Engine) renewUpTo(r *renewal, seq uint64) error {
	c := r.of
	var found []*badger.Entry
	size := int64(0)
	some := func() error {
		if len(found) == 0 {
			return nil
		}
		bytes := size
		batch := found // if the disk stalls, the writer may still be at it when this returns
		err := e.doOn(c, func() error {
			// Renewing takes space before it frees any, and others may have taken it meanwhile.
			if err := e.space.Need(e.o.MinFree*3/4 + bytes); err != nil {
				return err
			}
			return c.renewSome(batch, seq)
		})
		found, size = nil, 0
		if err != nil {
			return err
		}
		return e.noteNext(r)
	}
	if err := e.doOn(c, func() error { c.watchWrites(); return nil }); err != nil {
		return err
	}
	defer func() { _ = e.doOn(c, func() error { c.touched = nil; return nil }) }()
	err := c.eachLong(e.quit, func(it *badger.Item) error {
		if it.Version() > seq {
			return nil
		}
		if size+it.EstimatedSize() > renewRun {
			if err := some(); err != nil {
				return err
			}
		}
		size += it.EstimatedSize()
		entry, err := c.longEntry(it)
		found = append(found, entry)
		return err
	})
	if err == nil {
		err = some()
	}
	if err != nil {
		return err
	}
	// What comes next removes the old values, so make sure that none is still needed.
	return c.eachLong(e.quit, func(it *badger.Item) error {
		if it.Version() <= seq {
			return fmt.Errorf("a value of %d was not renewed up to %d", it.Version(), seq)
		}
		return nil
	})
}

// longEntry returns what renews an item. The value of one of the engine's own keys is left out.
func (c *content) longEntry(it *badger.Item) (*badger.Entry, error) {
	entry := &badger.Entry{Key: it.KeyCopy(nil), UserMeta: it.UserMeta()}
	if entry.Key[0] == layout.MetaPrefix {
		return entry, nil
	}
	var err error
	if entry.Value, err = it.ValueCopy(nil); err != nil {
		return nil, err
	}
	// Badger returns nothing for a value that fails its checksum.
	if entry.UserMeta&layout.FlagLong != 0 && len(entry.Value) != c.valueLen(it) {
		return nil, diskerr.Damaged("the value of a key of slot %d cannot be read",
			layout.SlotOf(entry.Key))
	}
	return entry, nil
}

// renewSome writes some entries again, except for those that were replaced since they were read.
// The writer calls it.
func (c *content) renewSome(found []*badger.Entry, seq uint64) (err error) {
	defer c.guard(faults(), &err)
	b := c.begin()
	defer b.discard()
	for _, entry := range found {
		if entry.Value == nil || c.mayHaveChanged(entry.Key) {
			err = b.renewNow(entry.Key, seq)
		} else {
			err = b.enter(entry)
		}
		if err != nil {
			return err
		}
	}
	if b.count == 1 && c.seq == c.readSeq.Load() {
		return nil
	}
	return b.commitBase(c.base.LSN)
}

// renewNow looks a key up and writes its value again, unless it has a version above seq.
func (b *batch) renewNow(key []byte, seq uint64) error {
	it, err := b.c.find(b.txn, key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if it.Version() > seq || !inValueLog(it) {
		return nil
	}
	if key[0] == layout.MetaPrefix {
		value, err := ownValue(b.txn, it)
		if err != nil {
			return err
		}
		return b.set(key, value)
	}
	entry, err := b.c.longEntry(it)
	if err != nil {
		return err
	}
	return b.enter(entry)
}

// dropSpent removes the value logs without live values. It leaves them as long as somebody reads at
// a sequence number at which they had some.
func (e *Engine) dropSpent(r *renewal, c *content) error {
	if ok, err := e.letGoUpTo(c, r.past); !ok {
		return err
	}
	end := *r.spent
	r.spent = nil
	logs, _, err := finishedLogs(c.dir)
	if err != nil {
		return err
	}
	for id := range logs {
		if id > end.Last || r.dropped[id] {
			continue
		}
		r.dropped[id] = true
		if err := e.do(func(*content) error { return c.dropLog(id) }); err != nil {
			return fmt.Errorf("remove value log %d: %w", id, err)
		}
	}
	r.ends = slices.DeleteFunc(r.ends, func(en vlog.End) bool { return en.Last <= end.Last })
	r.left = 0
	return nil
}

// dropLog lets Badger remove a value log without live values.
//
// Badger would first write again what it finds in the log, because it takes versions that were
// replaced for live ones until they are compacted. It must not do that. It would put them above all
// tables, with their old versions. If a deletion was compacted away further below, the deleted key
// would be back. So dropLog blanks the first entry of the log: there, Badger stops reading.
//
// The writer calls dropLog, because Badger reads here, without a lock, what a commit writes.
func (c *content) dropLog(id uint64) (err error) {
	defer c.guard(faults(), &err)
	f, err := os.OpenFile(vlog.Path(c.dir, id), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(make([]byte, 64), guard.LogHeader); err == nil {
		vlog.FreeBlocks(f) // Badger may keep the file as long as somebody reads
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := guard.MarkDead(c.dir, id); err != nil {
		return err
	}
	return c.db.RunValueLogGC(1 - 1e-9)
}
