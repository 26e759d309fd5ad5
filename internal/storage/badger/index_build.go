package badger

import (
	"bytes"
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

// maxTouched is how many keys may be born or die before a build begins a new merge where it stands.
// The note of those keys names ever more others too, and each of them costs a lookup.
const maxTouched = 200_000

// indexer builds the key index of a content, or corrects the one that is there. It reads beside the
// writer, and has that commit the differences in small steps. Writers keep the index meanwhile.
type indexer struct {
	e       *Engine
	c       *content
	cursor  []byte            // the index is complete below this key
	merge   *indexmerge.Merge // nil: the next step begins one at the cursor
	resumed bool              // an earlier process has built a part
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

// begin lets the build begin at a key of the index, or at the first one.
func (ix *indexer) begin(from []byte) {
	if from == nil {
		from = layout.IndexKey(nil)
		ix.c.index.done.Store(0)
	}
	ix.cursor, ix.merge = from, nil
}

// run builds until the index is ready, or its content is no longer the base.
func (ix *indexer) run() {
	e := ix.e
	for warned := false; !ix.c.index.ready(); {
		rest, err := ix.advance()
		if err != nil {
			ix.merge = nil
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
	if bytes.Equal(ix.cursor, layout.IndexEnd) {
		return 0, ix.finish()
	}
	if ix.merge == nil {
		return 0, ix.beginMerge()
	}
	var s *indexmerge.Step
	if err := ix.reading(func() (err error) {
		s, err = ix.c.mergeSome(ix.merge)
		return err
	}); err != nil || s == nil {
		return 0, err
	}
	x, touched := &ix.c.index, 0
	began, done := time.Now(), x.done.Load()+int64(s.Taken)
	if err := ix.commit(layout.RunIndexing, func(b *batch) error {
		touched = x.touched.adds
		return b.correct(s, done)
	}); err != nil {
		return 0, err
	}
	x.done.Store(done)
	x.total.Store(ix.c.visible())
	// With several passes the cursor lags, and a new merge would repeat too much.
	ix.cursor = s.Cursor
	if touched > maxTouched && !ix.merge.Postponed() {
		ix.merge = nil
	}
	return time.Since(began), nil
}

// beginMerge begins a merge at the cursor. The writer notes from now on which keys change.
func (ix *indexer) beginMerge() error {
	err := ix.onWriter(func() error {
		ix.c.index.touched = &touched{seed: maphash.MakeSeed()}
		return nil
	})
	if err == nil {
		ix.merge = indexmerge.New(ix.cursor, ix.c.filledSlots())
	}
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
		ix.resumed = false
		if !sound {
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
// died since the merge began is looked up.
func (b *batch) correct(s *indexmerge.Step, done int64) (err error) {
	defer b.c.guard(faults(), &err)
	for _, fix := range s.Fixes {
		if key := fix.Key[1:]; layout.IsCover(key) {
			b.c.index.parts.Examine(layout.PartitionOf(key)) // its first keys have got entries
		} else if b.c.index.touched.has(fix.Key) {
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
		append(binary.LittleEndian.AppendUint64(nil, uint64(done)), s.Cursor...))
}
