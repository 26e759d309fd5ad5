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

// firstMove is after how many writes to a table a fold moves to a new snapshot. It moves sooner
// after a snapshot was lost, down to after each write, and gives up at last.
const firstMove, foldTries = 4096, 50

// A write to a key takes some 10 µs longer while a snapshot lasts, because the primary saves the old
// entry. With WriteEvery between them, that is a fiftieth of their time.
const WriteEvery = 500 * time.Microsecond

var errManyWrites = errors.New("kvtable: a snapshot would slow down the writers of the table")

// foldAtOneMoment gives a fold its entries. It begins again if it loses its snapshot. work is for
// the log. If it is sparing, it fails with errManyWrites rather than slow writers down.
func foldAtOneMoment(
	ctx context.Context, n *kv.Node, t *table.Table, work string, pace steps.Pace, sparing bool, f Fold,
) error {
	for try, every := 1, firstMove; ; try, every = try+1, max(every/4, 1) {
		var m *MovingSnapshot
		err := steps.Persist(ctx, func() error {
			p := steps.NewProgress(n, t, work)
			defer p.End()
			m = &MovingSnapshot{N: n, Table: []byte(t.Keys.Prefix), Fold: f, Every: every,
				Size: min(max(8*every, 256), 4096), Pace: pace, sparing: sparing, Passed: p.Add}
			if pace != steps.FullSpeed {
				m.Size = min(m.Size, steps.PacedPage)
			}
			return m.Run(ctx, func(tx *kv.ReadTx) (err error) {
				m.Bases, err = f.Begin(tx)
				return err
			})
		})
		// A failover may come long after steps.Persist has begun to count.
		if !errors.Is(err, kv.ErrVersionGone) && !kv.Retryable(err) || ctx.Err() != nil ||
			try == foldTries || kv.Retryable(err) && m.Bases == nil {
			return err
		}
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
	if err == nil && m.sparing {
		err = m.watchWriters(ctx)
	}
	if err != nil {
		return err
	} else if m.tx, m.end, err = m.open(ctx); err != nil {
		return err
	}
	defer func() { m.end() }()
	if err := begin(m.tx); err != nil {
		return err
	}
	m.changed = map[string]bool{}
	for _, base := range m.Bases {
		for more := true; more; {
			step := clock.Start()
			if more, err = m.read(base); err == nil && (more || m.Pace != steps.FullSpeed) {
				err = m.rest(ctx, m.Pace.RestAfter(step))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// watchWriters fails with errManyWrites if even the first snapshot would slow them down.
func (m *MovingSnapshot) watchWriters(ctx context.Context) error {
	if !steps.Sleep(ctx, steps.Pause) {
		return ctx.Err()
	} else if err := m.noteChanges(ctx); err != nil {
		return err
	} else if steps.Pause < time.Duration(m.writes)*WriteEvery {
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

// read passes the next entries under a base, and reports whether there may be more.
func (m *MovingSnapshot) read(base string) (more bool, _ error) {
	limit, count := m.Size, 0
	for it, err := range m.tx.Scan([]byte(base), kv.After([]byte(max(m.cursor, base))),
		kv.Limit(limit)) {
		if err == nil {
			err = m.Fold.Add(it, 1)
		}
		if err != nil {
			return false, err
		}
		m.cursor, count = string(it.Key), count+1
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
	for ; ; d -= steps.Pause {
		if d > 0 && !steps.Sleep(ctx, min(d, steps.Pause)) {
			return ctx.Err()
		} else if err := m.keepUp(ctx); err != nil || d <= steps.Pause {
			return err
		}
	}
}

// keepUp moves to a new snapshot if the table has had enough writes.
func (m *MovingSnapshot) keepUp(ctx context.Context) error {
	if err := m.noteChanges(ctx); err != nil || m.writes < m.Every {
		return err
	} else if m.sparing && m.opened.Elapsed() < time.Duration(m.writes)*WriteEvery {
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

func (m *MovingSnapshot) noteChanges(ctx context.Context) (err error) {
	m.position, err = hook.NodeOf(m.N).Watches.Changes(ctx, m.Table, m.position, func(k []byte) {
		key := string(k)
		m.writes++
		if slices.ContainsFunc(m.Bases, func(base string) bool {
			return key > base && strings.HasPrefix(key, base)
		}) {
			m.changed[key] = true
		}
	})
	return err
}

func (m *MovingSnapshot) foldKeys(tx *kv.ReadTx, keys [][]byte, sign int64) error {
	for some := range slices.Chunk(keys, table.ReadAtOnce) {
		items, err := tx.GetMany(some)
		for i := 0; err == nil && i < len(items); i++ {
			if items[i].Exists() {
				err = m.Fold.Add(items[i], sign)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
