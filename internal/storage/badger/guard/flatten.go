package guard

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"
)

// Badger's Flatten merges all levels into the last one, by one compaction after the other. It takes
// no context, and stops all other compactions meanwhile. But it logs before each step, on its
// caller's goroutine and without a lock. The monitor ends it there, by a panic.

const msgFlattens = "Attempting to compact with %+v\n"

// Reasons for which Flatten ends early. What it has merged stays merged.
var (
	ErrNoSpace  = errors.New("the next compaction is too large")
	ErrOutpaced = errors.New("writes come faster than they are compacted")
	ErrClosing  = errors.New("the database is being closed")
)

// maxTopSteps is how many steps may find tables on level 0. Each brings work for all levels below,
// so under writes Flatten would never end.
const maxTopSteps = 4

// flattening is one call of Flatten.
type flattening struct {
	space    func() int64
	topSteps int
}

// stopFlatten is the value of the panic that ends Flatten.
type stopFlatten struct{ why error }

// Flatten begins to flatten the database in the background, and returns a channel for the outcome.
// space says how many bytes the next compaction may write. Only one call may be under way, and none
// may begin after Close.
func (w *Monitor) Flatten(space func() int64) <-chan error {
	outcome := make(chan error, 1)
	w.flattening.Store(&flattening{space: space})
	w.flattener.Go(func() {
		err := flatten(w.db.Load())
		w.flattening.Store(nil)
		outcome <- err
	})
	return outcome
}

func flatten(db *badger.DB) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case stopFlatten:
			err = r.why
		default:
			panic(r)
		}
	}()
	if err := db.Flatten(1); err != nil {
		return fmt.Errorf("flatten: %w", err)
	}
	return nil
}

// AwaitFlatten waits until Flatten has ended. After Close, that takes one compaction at most.
func (w *Monitor) AwaitFlatten() { w.flattener.Wait() }

// beforeStep ends Flatten unless its next compaction may run.
func (w *Monitor) beforeStep() {
	f := w.flattening.Load()
	if f == nil {
		return
	}
	db := w.db.Load()
	tables, err := w.tables(db)
	if err != nil {
		panic(stopFlatten{err})
	}
	level, bytes := nextStep(db.Levels(), tables)
	if level == 0 {
		f.topSteps++
	}
	select {
	case <-w.closing:
		panic(stopFlatten{ErrClosing})
	default:
	}
	switch {
	case w.Err() != nil:
		panic(stopFlatten{w.Err()})
	case f.topSteps > maxTopSteps:
		panic(stopFlatten{ErrOutpaced})
	case bytes > f.space():
		panic(stopFlatten{ErrNoSpace})
	}
}

// nextStep returns the level that Flatten compacts next, and how many bytes of tables it merges at
// most. The database has a table.
func nextStep(levels []badger.LevelInfo, all []badger.TableInfo) (level int, bytes int64) {
	tables := make([][]badger.TableInfo, len(levels)+1)
	for _, t := range all {
		tables[t.Level] = append(tables[t.Level], t)
	}
	level = slices.IndexFunc(tables, func(list []badger.TableInfo) bool { return len(list) > 0 })
	if level > 0 {
		return level, oldestWithOverlap(tables[level], tables[level+1])
	}
	for _, l := range levels {
		if l.Level == 0 || l.IsBaseLevel {
			bytes += l.Size
		}
	}
	return 0, bytes
}

// oldestWithOverlap returns the size of the upper table that Badger picks, together with the lower
// ones that overlap it. That is one with the lowest MaxVersion.
func oldestWithOverlap(upper, lower []badger.TableInfo) (most int64) {
	oldest := uint64(math.MaxUint64)
	for _, t := range upper {
		oldest = min(oldest, t.MaxVersion)
	}
	for _, t := range upper {
		if t.MaxVersion != oldest {
			continue
		}
		left := y.KeyWithTs(y.ParseKey(t.Left), math.MaxUint64)
		right := y.KeyWithTs(y.ParseKey(t.Right), 0)
		sum := TableSize(t)
		for _, l := range lower {
			if y.CompareKeys(l.Left, right) <= 0 && y.CompareKeys(left, l.Right) <= 0 {
				sum += TableSize(l)
			}
		}
		most = max(most, sum)
	}
	return most
}

// TableSize returns about how many bytes the file of a table has. Tables are not compressed.
// OnDiskSize is not that number: it includes the values in the value logs to which a table points.
func TableSize(t badger.TableInfo) int64 { return int64(t.UncompressedSize) + int64(t.IndexSz) }
