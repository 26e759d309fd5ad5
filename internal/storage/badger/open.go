package badger

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/badger/queue"
	"github.com/hessonite/kv/internal/storage/badger/stagefile"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/journal"
)

// Open opens the directory, and creates the store if the directory is missing or empty. If an
// install was decided but not finished, Open finishes it first. It verifies all tables, counts
// the keys and reads the long values only if they are few, or if it has a reason for doubt
// (quick_open.go, suspect.go). Otherwise the scrub does that.
//
// Errors match storage.ErrOptions, ErrLocked, ErrForeign, ErrKey, ErrDamaged or ErrDisk. After an
// error, the data in the directory is as it was.
//
// Open may have to write what a former process has committed. If the disk does not accept that,
// Open gives up after a moment, with an error that matches storage.ErrDisk. As after Close, the
// directory then stays locked until the disk accepts it, or the process ends.
func Open(ctx context.Context, o Options) (*Engine, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	guard.WarnOfOtherBadger(o.Logger)
	e, err := openEngine(ctx, o, nil)
	if !o.SetAside || !errors.Is(err, storage.ErrDamaged) || errors.Is(err, storage.ErrDisk) {
		return e, err
	}
	to, moveErr := datadir.SetAside(o.Dir, o.Hooks.fs())
	if moveErr != nil {
		return nil, fmt.Errorf("%w; it cannot be set aside: %w",
			err, diskerr.Explain(o.Dir, moveErr))
	}
	return openEngine(ctx, o, asideError{err, to})
}

// openEngine opens the directory as it is. damage is why an earlier store was set aside, or nil.
func openEngine(ctx context.Context, o Options, damage error) (*Engine, error) {
	d, err := datadir.Open(o.directory())
	if err != nil {
		return nil, err
	}
	e := &Engine{
		budget:    o.budget,
		reserved:  o.reserved,
		o:         o,
		log:       o.Logger,
		dir:       d,
		known:     cache.NewStates(0),
		entries:   cache.NewEntries(o.Cache),
		point:     progress.NewCommitPoint(),
		damage:    damage,
		work:      make(chan func()),
		backlog:   queue.NewBacklog(),
		pen:       make(chan struct{}, 1),
		wake:      make(chan struct{}, 1),
		unflushed: make(chan struct{}, 1),
		changed:   make(chan struct{}, 1),
		safeDue:   make(chan struct{}, 1),
		drained:   make(chan struct{}),
		quit:      make(chan struct{}),
		done:      make(chan struct{}),
	}
	e.shape, e.leaveBudget = o.Memory.Join()
	e.known.Limit(o.Memory.States())
	e.SetAlone(d.Meta.Alone)
	if !o.Member && !d.Meta.Ready { // no earlier release has to open this directory
		d.Meta.Summed = true
	}
	e.sums.dir = d
	e.sums.noted.Store(d.Meta.Summed)
	e.space = datadir.NewSpace(o.Dir, d.Path, o.MinFree, o.Logger, o.Hooks.Free)
	e.stalls = guard.NewStalls(o.Dir, e.stalled)
	d.FS = countedFS{d.FS, &e.stalls.Steps}
	e.files = &guard.Descriptors{File: d.Lock, Log: o.Logger}
	late, err := e.stalls.Bounded(func() error { return e.open(ctx) })
	if late != nil { // the directory stays locked until the disk accepts what was committed
		go func() {
			<-late
			if e.cur.Load() != nil {
				_ = e.Close()
			}
		}()
	}
	if err != nil {
		return nil, err
	}
	if fault := e.queue.Err(); fault != nil { // the disk works again, but this engine does not
		return nil, errors.Join(fault, e.Close())
	}
	return e, nil
}

// open opens what the directory holds, and starts the engine. If it fails, it unlocks the
// directory.
func (e *Engine) open(ctx context.Context) (err error) {
	d := e.dir
	defer func() {
		if err != nil {
			e.leaveBudget()
		}
		if err != nil && d.Path != "" {
			err = errors.Join(err, datadir.Unlock(d.Lock))
		}
	}()
	c, err := e.openBase(ctx)
	if d.Left.Copied && errors.Is(err, storage.ErrDamaged) {
		return fmt.Errorf("%w; the directory is a copy: close the original, and copy all of it "+
			"again", err)
	}
	if err != nil {
		return err
	}
	kept, err := d.Started(e.o.Sync.Mode.String())
	if err != nil {
		return errors.Join(err, c.close())
	}
	switch {
	case e.damage != nil:
		e.log.Error("the store was damaged: the data gets a new identity, and a node of a cluster "+
			"gets what is missing from its group", "cause", e.damage, "store", d.StoreID(),
			"remedy", "check the disk")
	case d.Left.Claims:
		e.log.Info("the directory is a copy of a closed one, and takes its place unless that has "+
			"been used since", "dir", e.o.Dir, "store", d.StoreID())
	case d.Left.Mixed && e.o.Whole != nil:
		e.log.Warn("the directory is a copy of one that was not closed: its data is whole, but "+
			"lacks whatever was written to the original since the copy began; never start the "+
			"original again", "dir", e.o.Dir, "lsn", uint64(c.base.LSN))
	case d.Left.Copied:
		e.log.Warn("the directory is a copy, and its original may have been used since: the data "+
			"gets a new identity, and a node of a cluster gets what is missing from its group",
			"dir", e.o.Dir, "store", d.StoreID())
	case !kept:
		e.log.Warn("the machine was restarted, or the volume mounted again, before the store was "+
			"closed: what was written last may be missing, so the data gets a new identity",
			"dir", e.o.Dir, "store", d.StoreID(), "sync", e.o.Sync.Mode)
	}
	if e.needsRekey() {
		c, err = e.rekey(ctx, c)
		if e.o.SetAside && errors.Is(err, storage.ErrDamaged) { // the base has passed all checks
			return fmt.Errorf("%w: %w", storage.ErrDisk, err)
		} else if err != nil {
			return err
		}
	} else if d.Key != nil {
		e.log.Info("the store is encrypted", "dir", e.o.Dir, "key_id", d.Key.ID())
	}
	_ = e.trim(c) // for a process that ends before the securer, which tries again
	e.setBase(c)
	e.restart(c.base)
	e.delta = stats.NewDelta()
	go e.committer()
	go e.writer()
	if d.Path != "" {
		e.wg.Go(e.sweeper)
		e.wg.Go(func() { e.space.Run(e.quit) })
		e.wg.Go(e.flusher)
		e.wg.Go(e.securer)
		e.wg.Go(e.scrubber)
	}
	return nil
}

// openBase opens the database that CURRENT names, or creates the first one.
func (e *Engine) openBase(ctx context.Context) (*content, error) {
	d := e.dir
	if d.Path == "" {
		return e.newContent("")
	}
	if !d.Meta.Ready {
		return e.firstBase()
	}
	name, err := d.Current()
	if err != nil {
		return nil, err
	}
	if name == "" {
		return nil, diskerr.Damaged("%s has no %s", d.Path, datadir.CurrentFile)
	}
	found := newFindings()
	check := e.planCheck(d.File(name))
	if e.alone.Load() {
		check.Outlast = found.setFile
	}
	if err := d.Verify(ctx, name, check); err != nil {
		return nil, err
	}
	if err := datadir.AcceptTaint(d.FS, d.File(name), e.alone.Load()); err != nil {
		return nil, diskerr.Explain(d.Path, err)
	}
	if err := e.noteUnverified(d.File(name), check.Partial); err != nil {
		return nil, diskerr.Explain(d.Path, err)
	}
	if err := d.FinishSwitch(); err != nil {
		return nil, err
	}
	if err := d.Starting(name); err != nil {
		return nil, err
	}
	if err := d.SweepEmpty(name); err != nil {
		return nil, err
	}
	if err := d.NoteTabled(); err != nil {
		return nil, err
	}
	var s *store
	found.hint, err = e.fenceLogs(d.File(name))
	if err == nil {
		err = e.emptyLargeLogs(d.File(name))
	}
	if err == nil {
		s, err = e.openStore(d.File(name))
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", d.File(name), diskerr.FromOpen(d.Path, err))
	}
	s.findings.take(found)
	e.point.Restore(s.progress.Found.Point)
	c, err := e.loadBase(ctx, s)
	if err == nil {
		c.head.Store(uint64(c.base.LSN))
		c.storedLSN.Store(uint64(c.base.LSN))
		c.unverified.Store(check.Partial)
		c.clearSuspicion()
		c.endRecount()
		_ = c.ledger.Save(c.fs) // the next safe position tries again
		err = d.Tidy(name)      // the safe position needs no staging file
	}
	if err != nil {
		err = fmt.Errorf("open %s: %w", d.File(name), diskerr.Explain(d.Path, err))
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// loadBase loads a database, and makes its state safe. It returns a content also with an error.
func (e *Engine) loadBase(ctx context.Context, s *store) (c *content, err error) {
	c, err = newContent(s, &e.o.Hooks), errUnsafe
	c.doubted = e.dir.Left.Copied || c.isSuspect() ||
		!e.alone.Load() && (e.needsRekey() || s.findings.hint != nil)
	if e.dir.Left.Mixed && e.o.Whole != nil {
		return c, e.loadWhole(ctx, c)
	}
	if e.dir.Left.Journaled {
		err = e.recover(ctx, c)
	}
	if errors.Is(err, errUnsafe) {
		doubted := c.doubted || !e.dir.Left.Closed
		c = newContent(s, &e.o.Hooks)
		c.doubted = doubted
		err = e.loadAsItIs(c)
	}
	if err == nil {
		err = c.storeCounts()
	}
	switch {
	case err != nil:
		return c, err
	case e.dir.Left.Mixed:
		if err := e.leaveHistory(c); err != nil {
			return c, err
		}
		return c, c.beginJournal()
	case c.tail.Load() == nil:
		return c, c.beginJournal()
	}
	c.offer()
	if err := c.secure(); err != nil {
		return c, err
	}
	return c, c.progress.Restart(c.seq, c.at)
}

// loadAsItIs loads the last state that a database has. If that is the one in which it was closed,
// the journal goes on. An earlier release may have written to it since.
func (e *Engine) loadAsItIs(c *content) error {
	if err := e.repair(c); err != nil {
		return err
	}
	if err := c.load(); err != nil {
		return err
	}
	c.since = c.seq
	if err := e.finishInstall(c); err != nil {
		return err
	}
	safe := c.safeFile.Found
	if !e.dir.Left.Closed || safe.Seq != c.seq || safe.At.LSN != c.base.LSN {
		return nil
	}
	if err := c.openJournal(safe, journal.Position{}); err != nil {
		return err
	}
	if c.found = c.journal.Load().End(); c.found != safe.At {
		c.tail.Store(nil)
	}
	return nil
}

// finishInstall completes an install, if one was decided, and then loads the key index.
func (e *Engine) finishInstall(c *content) error {
	c.tail.Store(nil)
	if err := e.rollForward(c); err != nil {
		return err
	}
	return e.loadIndex(c)
}

// firstBase creates the first database. It removes what an earlier attempt has left, in which
// nothing was ever stored.
func (e *Engine) firstBase() (*content, error) {
	d := e.dir
	if err := d.Tidy(""); err != nil {
		return nil, err
	}
	if err := e.o.Hooks.at("first: begin"); err != nil {
		return nil, err
	}
	name := d.NewName(datadir.StorePrefix)
	c, err := e.newContent(d.File(name))
	if err != nil {
		return nil, err
	}
	if err = e.o.Hooks.at("first: made"); err == nil {
		err = d.SetCurrent(name)
	}
	if err == nil {
		err = e.o.Hooks.at("first: current")
	}
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// newContent creates an empty database.
func (e *Engine) newContent(dir string) (*content, error) {
	return e.makeContent(dir, func(c *content) error {
		c.index.complete()
		if err := c.format(stats.NewDelta()); err != nil {
			return err
		}
		return c.beginJournal() // CURRENT may name it before anything else is flushed
	})
}

// openBuilt opens the database of a staging store. d is the delta between an empty database and
// this one.
func (e *Engine) openBuilt(dir string, d *stats.Delta) (*content, error) {
	return e.makeContent(dir, func(c *content) error {
		c.seq = stagefile.BuiltSeq
		c.staged = true
		c.index.off = true
		return c.format(d)
	})
}

func (e *Engine) makeContent(dir string, format func(*content) error) (*content, error) {
	s, err := e.openStore(dir)
	if err != nil {
		return nil, fmt.Errorf("make a database in %s: %w", e.o.Dir, diskerr.Explain(e.o.Dir, err))
	}
	c := newContent(s, &e.o.Hooks)
	if err := format(c); err != nil {
		err = fmt.Errorf("make a database in %s: %w", e.o.Dir, diskerr.Explain(e.o.Dir, err))
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}
