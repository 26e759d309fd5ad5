package badger

import (
	"cmp"
	"os"
	"path/filepath"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// Open verifies all tables. But reading all long values of a large store would take too long. So a
// member does that afterwards, slowly. If it finds damage, it fails, and the next Open reads them
// all and salvages the rest.

const (
	// Open itself reads value logs of up to quickValues bytes.
	quickValues = 64 << 20
	// The scrub begins after scrubAfter. It pauses for scrubPause after each scrubStep bytes.
	scrubAfter = 10 * time.Second
	scrubStep  = 1 << 20
	scrubPause = 50 * time.Millisecond
	// suspectFile in the directory of a database makes Open read all its values.
	suspectFile = "SUSPECT"
)

// checksValues reports whether Open reads all long values.
func (e *Engine) checksValues(c *content) bool {
	_, err := os.Stat(filepath.Join(c.dir, suspectFile))
	logs, listErr := vlog.List(c.dir)
	total := int64(0)
	for _, info := range logs {
		total += datadir.TakenBytes(info)
	}
	return err == nil || listErr != nil || e.dir.Left.Copied ||
		total <= cmp.Or(c.hooks.QuickValues, quickValues)
}

// suspect makes the next Open read all values. If that fails, the scrub finds the damage again.
func (c *content) suspect() {
	if c.inMemory {
		return
	}
	path := filepath.Join(c.dir, suspectFile)
	if f, err := c.fs.OpenFile(path, os.O_CREATE|os.O_WRONLY); err == nil {
		_ = f.Close() // it is empty
	}
}

// clearSuspicion undoes suspect, once all values have been read. If that fails, the next Open only
// takes longer.
func (c *content) clearSuspicion() {
	path := filepath.Join(c.dir, suspectFile)
	if _, err := os.Stat(path); err == nil {
		_ = c.fs.Remove(path)
	}
}

// scrub reads all long values of a content once, while that is the base.
func (e *Engine) scrub(c *content) {
	from := layout.DataStart
	for pause := scrubAfter; from != nil; pause = scrubPause {
		select {
		case <-time.After(pause):
		case <-e.quit:
			return
		}
		if e.cur.Load() != c || !c.acquire() {
			return
		}
		from, _ = c.scrubSome(from) // guard has reported the damage
		c.release()
	}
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
