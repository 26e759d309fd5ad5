package badger

import (
	"encoding/binary"
	"errors"
	"hash/maphash"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/indexmerge"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// indexRetry is how long a build waits after an error, such as a full disk.
const indexRetry = time.Second

// indexer builds the key index of a content, or corrects the one that is there. It reads beside the
// writer, and has that commit the differences in small steps. Writers keep the index meanwhile.
type indexer struct {
	e       *Engine
	c       *content
	r       *indexmerge.Round
	read    bool // the round has its keys
	resumed bool // an earlier process has built a part
}

// setBase makes a content the base, and returns the one before it. It starts to build the index if
// there is none. The writer calls it, or Open before that runs.
func (e *Engine) setBase(c *content) (old *content) {
	x := &c.index
	x.total.Store(c.visible())
	if x.off && x.total.Load() == 0 {
		x.complete()
	}
	x.off = false
	old = e.cur.Swap(c)
	if !x.ready() {
		ix := &indexer{e: e, c: c, resumed: x.cursor != nil}
		ix.begin(x.cursor)
		e.wg.Go(ix.run)
	}
	return old
}

// begin lets the next round begin at a key of the index, or at the first one.
func (ix *indexer) begin(from []byte) {
	if from == nil {
		from = layout.IndexKey(nil)
		ix.c.index.done.Store(0)
	}
	ix.r, ix.read = indexmerge.NewRound(from), false
}

// run builds until the index is ready, or its content is no longer the base.
func (ix *indexer) run() {
	e := ix.e
	for warned := false; !ix.c.index.ready(); {
		rest, err := ix.advance()
		if err != nil {
			if e.cur.Load() != ix.c || e.closed.Load() || e.queue.Err() != nil {
				return
			}
			if !warned {
				e.log.Warn("cannot build the key index yet: scans stay slow",
					"dir", e.o.Dir, "error", diskerr.Explain(e.o.Dir, err))
			}
			rest = indexRetry
		}
		warned = err != nil
		select {
		case <-e.quit:
			return
		case <-time.After(rest):
		}
	}
}

// advance does the next step. It returns how long that has kept the writer from the writers.
func (ix *indexer) advance() (took time.Duration, err error) {
	// The build must not take the space that writes need.
	if err := ix.e.space.Need(ix.e.o.MinFree / 4 * 9); err != nil {
		return 0, err
	}
	if ix.r.AtEnd() {
		return 0, ix.finish()
	}
	if !ix.read {
		if err := ix.readRound(); err != nil {
			return 0, err
		}
	}
	var s indexmerge.Step
	if err := ix.reading(func() (err error) {
		s, err = ix.c.compare(ix.r)
		return err
	}); err != nil {
		return 0, err
	}
	began, done := time.Now(), ix.c.index.done.Load()+int64(s.Taken)
	if err := ix.commit(layout.RunIndexing, func(b *batch) error {
		return b.correct(&s, done)
	}); err != nil {
		return 0, err
	}
	ix.c.index.done.Store(done)
	if next := ix.r.Advance(&s); next != ix.r {
		ix.r, ix.read = next, false
	}
	return time.Since(began), nil
}

// readRound reads the keys of a round. It holds on to old versions for one shard at a time.
func (ix *indexer) readRound() error {
	c, r := ix.c, ix.r
	err := ix.onWriter(func() error {
		c.index.touched = &touched{seed: maphash.MakeSeed()}
		return nil
	})
	if err == nil {
		err = r.Read(func(s cluster.Shard) error {
			return ix.reading(func() error { return c.mergeShard(r, s) })
		})
	}
	c.index.total.Store(c.visible())
	ix.read = err == nil
	return err
}

// finish declares the index ready. Open could not count the part that it has found, so a build that
// was resumed counts first.
func (ix *indexer) finish() error {
	if ix.resumed {
		sound := false
		err := ix.reading(func() (err error) { sound, err = ix.e.checkIndex(ix.c); return err })
		if err != nil {
			return err
		}
		if ix.resumed = false; !sound {
			ix.begin(nil)
			return nil
		}
	}
	return ix.commit(layout.RunIndexed, func(b *batch) error { return b.erase(layout.CursorKey) })
}

// reading runs f, and keeps the database open meanwhile.
func (ix *indexer) reading(f func() error) error {
	c, err := ix.e.use()
	if err != nil {
		return err
	}
	defer c.release()
	if c != ix.c {
		return errQuit
	}
	return f()
}

// onWriter runs f between two runs, where readers see all that is committed.
func (ix *indexer) onWriter(f func() error) error {
	return ix.e.do(func(base *content) error {
		if base != ix.c {
			return errQuit
		}
		return f()
	})
}

// commit commits a run that fill has filled. That run and all later ones have the flag.
func (ix *indexer) commit(flag byte, fill func(*batch) error) error {
	c := ix.c
	return ix.onWriter(func() error {
		if err := c.hooks.at("index: step"); err != nil {
			return err
		}
		b := c.begin()
		defer b.discard()
		if err := fill(b); err != nil {
			return err
		}
		before := c.index.flag
		c.index.flag = flag
		if err := b.commitBase(c.base.LSN); err != nil {
			c.index.flag = before
			return err
		}
		if flag == layout.RunIndexed {
			c.index.complete()
		}
		c.letGo()
		return nil
	})
}

// correct adds a step of a build, and the cursor after it. A key that may have been born or have
// died since the round began is looked up.
func (b *batch) correct(s *indexmerge.Step, done int64) (err error) {
	defer b.c.guard(faults(), &err)
	for _, fix := range s.Fixes {
		if b.c.index.touched.has(fix.Key) {
			key := fix.Key[1:]
			x, err := b.c.find(b.txn, layout.Key(nil, cluster.KeySlot(key), key))
			if err != nil && !errors.Is(err, badger.ErrKeyNotFound) {
				return err
			}
			fix.Lives = err == nil && !isTombstone(x)
		}
		if err := b.setIndexed(fix.Key, fix.Lives); err != nil {
			return err
		}
	}
	return b.set(layout.CursorKey,
		append(binary.LittleEndian.AppendUint64(nil, uint64(done)), s.Next...))
}
