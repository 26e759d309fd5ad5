package badger

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// Open verifies all tables. But counting the keys of a large store and reading its long values
// would take too long. So the scrub does that afterwards, slowly; the values only in a member. If
// it finds damage, the engine fails, and the next Open checks everything and salvages the rest.

const (
	// Open itself reads value logs of up to quickValues bytes.
	quickValues = 64 << 20
	// The scrub begins after scrubAfter. It pauses for scrubPause after each shard that it has
	// counted, and after each scrubStep bytes of values.
	scrubAfter = 10 * time.Second
	scrubStep  = 1 << 20
	scrubPause = 50 * time.Millisecond
	// suspectFile in the directory of a database makes Open check everything.
	suspectFile = "SUSPECT"
)

// checksValues reports whether Open reads all long values. That takes a pass over the keys, however
// few the values are.
func (c *content) checksValues() bool {
	if !c.doubted && progress.ReadCounts(c.dir, c.safeFile.Found) != nil {
		return false
	}
	logs, err := vlog.List(c.dir)
	total := int64(0)
	for _, info := range logs {
		total += datadir.TakenBytes(info)
	}
	return c.doubted || err != nil || total <= cmp.Or(c.hooks.QuickValues, quickValues)
}

func (c *content) isSuspect() bool {
	_, err := os.Stat(filepath.Join(c.dir, suspectFile))
	return err == nil
}

// suspect makes the next Open check everything. If that fails, the scrub finds the damage again.
func (c *content) suspect() {
	if c.inMemory {
		return
	}
	path := filepath.Join(c.dir, suspectFile)
	if f, err := c.fs.OpenFile(path, os.O_CREATE|os.O_WRONLY); err == nil {
		_ = f.Close() // it is empty
	}
}

// clearSuspicion undoes suspect, once everything is checked. If that fails, the next Open only
// takes longer.
func (c *content) clearSuspicion() {
	if c.isSuspect() {
		_ = c.fs.Remove(filepath.Join(c.dir, suspectFile))
	}
}

// scrub checks the keys or the long values of a content once, while that is the base.
func (e *Engine) scrub(c *content, keys, values bool) {
	pause := scrubAfter
	step := func(f func() error) bool {
		if !e.await(nil, time.After(pause)) || e.cur.Load() != c || !c.acquire() {
			return false
		}
		defer c.release()
		pause = scrubPause
		err := f()
		if errors.Is(err, storage.ErrDamaged) {
			c.monitor.Fail(err)
		}
		return err == nil
	}
	for s := 0; keys && s < cluster.NumShards; s++ {
		if !step(func() error { return c.scrubShard(cluster.Shard(s)) }) {
			return
		}
	}
	if keys && !step(func() error { return e.scrubIndex(c) }) {
		return
	}
	for from := layout.DataStart; values && from != nil; {
		values = step(func() (err error) { from, err = c.scrubSome(from); return err })
	}
}

// scrubShard counts the keys of a shard. It also fills the indexes that Open has left empty.
func (c *content) scrubShard(s cluster.Shard) error {
	defer c.pins.End(c.pins.Begin())
	c.mu.RLock()
	seq, want := c.readSeq.Load(), c.stats.Shards[s].Stored
	_, _, spent := c.stats.Shards[s].DueIndex.First()
	c.mu.RUnlock()
	var got stats.Stored
	if err := c.eachState(s, seq, func(_ []byte, st layout.State) {
		if st.Kind == layout.KindTombstone {
			got.Tombstones++
		} else {
			got.Entries++
		}
	}); err != nil {
		return err
	}
	if spent {
		_, _ = c.refill(s, nil, nil) // whoever needs them tries again
	}
	return sameCounts(int(s), got, want)
}

// scrubIndex counts the keys of the key index, unless a build is going to.
func (e *Engine) scrubIndex(c *content) error {
	if !c.index.ready() {
		return nil
	}
	sound, err := e.checkIndex(c)
	if err == nil && !sound {
		err = fmt.Errorf("%w: %s: the key index does not match the data; open the node again, "+
			"which builds it anew", storage.ErrDamaged, c.dir)
	}
	return err
}

// scrubSome reads the values of one step. It returns the key at which the next begins, or nil.
func (c *content) scrubSome(from []byte) (next []byte, err error) {
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	read := int64(0)
	for it.Seek(from); it.Valid(); it.Next() {
		if read >= scrubStep {
			return it.Item().KeyCopy(nil), nil
		}
		if read += it.Item().EstimatedSize(); c.isHole(txn, it.Item()) {
			return nil, diskerr.Damaged("%s: the value of a key of slot %d cannot be read",
				c.dir, layout.SlotOf(it.Item().Key()))
		}
	}
	return nil, nil
}
