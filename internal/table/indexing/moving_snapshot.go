package indexing

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node/watch"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/steps"
)

// A primary keeps all that is overwritten during a snapshot, up to Options.SnapshotBytes. So one
// snapshot cannot last while a large table is read beside its writers. This file reads the table
// through a series of them instead. When it moves to the next, it takes back each entry that it has
// read and that has changed in between, and reads that entry again. The log tells which those are.

// Fold adds up entries. Its result must not depend on their order.
type Fold interface {
	// Begin forgets all entries, and returns the prefixes of those that it needs, in their order.
	Begin(tx *kv.ReadTx) (bases []string, _ error)
	// Add counts an entry once more if sign is 1, and once less if it is -1.
	Add(it kv.Item, sign int64) error
}

const (
	// firstMove is after how many writes to a table a fold moves to a new snapshot. It moves sooner
	// after a snapshot was lost, down to after each write.
	firstMove = 4096
	// foldTries is how often a fold begins before it gives up.
	foldTries = 50
)

// WriteEvery is the least time between writes, on average, at which a sparing fold goes on. A write
// to a key takes some 10 µs longer while a snapshot lasts, because the primary saves the old entry.
// That is a fiftieth of this time.
const WriteEvery = 500 * time.Microsecond

var errManyWrites = errors.New("kvtable: a snapshot would slow down the writers of the table")

// foldAtOneMoment gives a fold its entries. It begins again if it loses its snapshot. work is for
// the log. If it is sparing, it fails with errManyWrites rather than slow writers down.
func foldAtOneMoment(
	ctx context.Context, n *kv.Node, t *table.Table, work string, pace steps.Pace, sparing bool,
	f Fold,
) error {
	every := firstMove
	for try := 1; ; try++ {
		var m *MovingSnapshot
		err := steps.Persist(ctx, func() error {
			p := steps.NewProgress(n, t, work)
			defer p.End()
			m = &MovingSnapshot{
				N:       n,
				Table:   []byte(t.Keys.Prefix),
				Fold:    f,
				Every:   every,
				Size:    min(max(8*every, 256), 4096),
				Pace:    pace,
				sparing: sparing,
				Passed:  p.Add,
			}
			if pace != steps.FullSpeed {
				m.Size = min(m.Size, steps.PacedPage)
			}
			return m.Run(ctx, func(tx *kv.ReadTx) (err error) {
				m.Bases, err = f.Begin(tx)
				return err
			})
		})
		// A failover may come long after steps.Persist has begun to count.
		isRetryable := kv.Retryable(err)
		if !isRetryable && !errors.Is(err, kv.ErrVersionGone) {
			return err
		}
		neverBegan := isRetryable && m.Bases == nil
		if neverBegan || ctx.Err() != nil || try == foldTries {
			return err
		}
		every = max(every/4, 1)
	}
}

// MovingSnapshot gives a fold the entries under some prefixes of a table, all of one moment.
type MovingSnapshot struct {
	N       *kv.Node
	Table   []byte   // its prefix
	Bases   []string // in their order; each ends with a slash
	Fold    Fold
	Every   int // after how many writes to the table it moves on
	Size    int // how many entries it reads before it looks for such writes
	Pace    steps.Pace
	sparing bool      // see foldAtOneMoment
	Passed  func(int) // is told of the entries that were read

	tx       *kv.ReadTx
	end      func() // ends tx
	opened   clock.Stopwatch
	position watch.Position
	cursor   string          // the fold has all entries of tx up to this key
	changed  map[string]bool // has all keys under the bases that have changed from tx to position
	writes   int             // to any key of the table, in that time
}

// Run calls begin with the first snapshot, and then reads the entries.
func (m *MovingSnapshot) Run(ctx context.Context, begin func(*kv.ReadTx) error) (err error) {
	m.position, err = hook.NodeOf(m.N).Watches.Position(ctx, watch.Options{AllGroups: true})
	if err != nil {
		return err
	}
	if m.sparing {
		if err := m.watchWriters(ctx); err != nil {
			return err
		}
	}
	m.tx, m.end, err = m.open(ctx)
	if err != nil {
		return err
	}
	defer func() { m.end() }() // by then, that may be the end of another snapshot
	if err := begin(m.tx); err != nil {
		return err
	}
	m.changed = map[string]bool{}
	for _, base := range m.Bases {
		if err := m.readBase(ctx, base); err != nil {
			return err
		}
	}
	return nil
}

// readBase passes all entries under a base, and keeps up with the writers between two pages.
func (m *MovingSnapshot) readBase(ctx context.Context, base string) error {
	for {
		step := clock.Start()
		more, err := m.readPage(base)
		if err != nil {
			return err
		}
		if more || m.Pace != steps.FullSpeed {
			if err := m.rest(ctx, m.Pace.RestAfter(step)); err != nil {
				return err
			}
		}
		if !more {
			return nil
		}
	}
}

// watchWriters counts the writes to the table for a moment. It fails with errManyWrites if even the
// first snapshot would slow the writers down.
func (m *MovingSnapshot) watchWriters(ctx context.Context) error {
	if !steps.Sleep(ctx, steps.Pause) {
		return ctx.Err()
	}
	if err := m.noteChanges(ctx); err != nil {
		return err
	}
	if steps.Pause < time.Duration(m.writes)*WriteEvery {
		return errManyWrites
	}
	m.writes = 0
	return nil
}

// open returns a snapshot of the table, which lasts until end is called.
func (m *MovingSnapshot) open(ctx context.Context) (_ *kv.ReadTx, end func(), err error) {
	next, end := iter.Pull(func(yield func(*kv.ReadTx) bool) {
		err = m.N.Snapshot(ctx, m.Table, func(tx *kv.ReadTx) error {
			yield(tx)
			return nil
		})
	})
	tx, _ := next()
	m.opened = clock.Start()
	return tx, end, err
}

// readPage passes the next entries under a base, and reports whether there may be more.
func (m *MovingSnapshot) readPage(base string) (more bool, _ error) {
	limit := m.Size
	count := 0
	after := kv.After([]byte(max(m.cursor, base)))
	for it, err := range m.tx.Scan([]byte(base), after, kv.Limit(limit)) {
		if err != nil {
			return false, err
		}
		if err := m.Fold.Add(it, 1); err != nil {
			return false, err
		}
		m.cursor = string(it.Key)
		count++
	}
	m.Passed(count)
	if count < limit { // a later snapshot may have keys behind the last one, and no scan comes back
		m.cursor = strings.TrimSuffix(base, "/") + "0" // the next byte after the slash
	}
	return count == limit, nil
}

// rest keeps up with the writers for some time, because the log does not reach far back. That work
// earns no rest: it would grow with each one.
func (m *MovingSnapshot) rest(ctx context.Context, d time.Duration) error {
	for {
		if d > 0 && !steps.Sleep(ctx, min(d, steps.Pause)) {
			return ctx.Err()
		}
		if err := m.keepUp(ctx); err != nil {
			return err
		}
		if d <= steps.Pause {
			return nil
		}
		d -= steps.Pause
	}
}

// keepUp moves to a new snapshot if the table has had enough writes.
func (m *MovingSnapshot) keepUp(ctx context.Context) error {
	if err := m.noteChanges(ctx); err != nil {
		return err
	}
	if m.writes < m.Every {
		return nil
	}
	if m.sparing && m.opened.Elapsed() < time.Duration(m.writes)*WriteEvery {
		return errManyWrites
	}
	old := m.tx
	endOld := m.end
	changed := m.changed
	tx, end, err := m.open(ctx)
	if err != nil {
		return err
	}
	defer endOld()
	// Each of the changes that come now may lie before the new snapshot or behind it.
	m.tx = tx
	m.end = end
	m.changed = map[string]bool{}
	m.writes = 0
	if err := m.noteChanges(ctx); err != nil {
		return err
	}
	maps.Copy(changed, m.changed)
	var keys [][]byte
	for key := range changed {
		if key <= m.cursor {
			keys = append(keys, []byte(key))
		}
	}
	if err := m.foldKeys(old, keys, -1); err != nil {
		return err
	}
	endOld()
	return m.foldKeys(tx, keys, 1)
}

// noteChanges reads the log up to now. It counts the writes, and notes those under the bases.
func (m *MovingSnapshot) noteChanges(ctx context.Context) (err error) {
	m.position, err = hook.NodeOf(m.N).Watches.Changes(ctx, m.Table, m.position, func(k []byte) {
		key := string(k)
		m.writes++
		holdsKey := func(base string) bool { return key > base && strings.HasPrefix(key, base) }
		if slices.ContainsFunc(m.Bases, holdsKey) {
			m.changed[key] = true
		}
	})
	return err
}

// foldKeys gives the fold the entries that a snapshot has for some keys.
func (m *MovingSnapshot) foldKeys(tx *kv.ReadTx, keys [][]byte, sign int64) error {
	for some := range slices.Chunk(keys, table.ReadAtOnce) {
		items, err := tx.GetMany(some)
		if err != nil {
			return err
		}
		for _, it := range items {
			if !it.Exists() {
				continue
			}
			if err := m.Fold.Add(it, sign); err != nil {
				return err
			}
		}
	}
	return nil
}
