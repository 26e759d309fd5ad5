package badger

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/bulkload"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/diskspace"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/badger/stats"
)

// Open opens the directory, and creates the store if the directory is missing or empty. If an
// install was decided but not finished, Open finishes it first. It looks at all keys, which takes
// about a second for a million. Unless a standalone node was closed, it reads all values too.
//
// Errors match storage.ErrOptions, ErrLocked, ErrForeign, ErrDamaged or ErrDisk. After an error,
// the data in the directory is as it was.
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
		budget:   o.budget,
		reserved: o.reserved,
		o:        o,
		log:      o.Logger,
		dir:      d,
		known:    newKnown(),
		point:    progress.NewCommitPoint(),
		damage:   damage,
		work:     make(chan func()),
		wake:     make(chan struct{}, 1),
		quit:     make(chan struct{}),
		done:     make(chan struct{}),
	}
	e.space = diskspace.New(o.Dir, d.Path, o.MinFree, o.Logger, o.Hooks.Free)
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
	// From here on, META may say that a loss of power takes nothing. So flush what a former process
	// has left to the operating system. And META forgets that there was something to salvage, so
	// flush what was salvaged.
	stricter := e.o.Sync.Mode == SyncAlways && d.Meta.Sync != SyncAlways.String()
	if d.Path != "" && (stricter || d.Left.Torn) {
		if err := c.syncFiles(); err != nil {
			return errors.Join(fmt.Errorf("flush %s: %w", d.Path, diskerr.Explain(d.Path, err)),
				c.close())
		}
	}
	if err := c.progress.Restart(c.seq); err != nil {
		return errors.Join(diskerr.Explain(d.Path, err), c.close())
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
	case d.Left.Copied:
		e.log.Warn("the directory is a copy, and its original may have been used since: the data "+
			"gets a new identity, and a node of a cluster gets what is missing from its group",
			"dir", e.o.Dir, "store", d.StoreID())
	case !kept:
		e.log.Warn("the machine was restarted before the store was closed: what was written last "+
			"may be missing, so the data gets a new identity",
			"dir", e.o.Dir, "store", d.StoreID(), "sync", e.o.Sync.Mode)
	}
	e.setBase(c)
	e.restart(c.base)
	e.delta, e.writeBack.due = stats.NewDelta(), make(chan struct{}, 1)
	go e.committer()
	if d.Path != "" {
		e.wg.Go(e.sweeper)
		e.wg.Go(func() { e.space.Run(e.quit) })
		e.wg.Go(e.writeBackLogs)
	}
	if d.Path != "" && e.o.Sync.Mode == SyncAlways {
		e.wg.Go(e.flushProgress)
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
	if err := d.Verify(ctx, name); err != nil {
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
	s, err := e.openStore(d.File(name))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", d.File(name), diskerr.FromOpen(d.Path, err))
	}
	c := newContent(s, &e.o.Hooks)
	e.point.Restore(s.progress.Found.Point)
	err = e.repair(c)
	if err == nil {
		err = c.load()
	}
	if err == nil {
		err = e.rollForward(c)
	}
	if err == nil && d.Left.Mixed {
		err = c.leaveHistory()
	}
	if err == nil {
		err = e.loadIndex(c)
	}
	if err == nil && d.HasSpool() {
		// tidy removes the staging files. A loss of power must not bring back an install that has
		// ended and needs one.
		err = c.syncFiles()
	}
	if err == nil {
		err = d.Tidy(name)
	}
	if err != nil {
		err = fmt.Errorf("open %s: %w", d.File(name), diskerr.Explain(d.Path, err))
		return nil, errors.Join(err, s.close())
	}
	return c, nil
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
		return c.format(stats.NewDelta())
	})
}

// openBuilt opens the database of a staging store. d is the delta between an empty database and
// this one.
func (e *Engine) openBuilt(dir string, d *stats.Delta) (*content, error) {
	return e.makeContent(dir, func(c *content) error {
		c.seq, c.staged, c.index.off = bulkload.Seq, true, true
		return c.format(d)
	})
}

func (e *Engine) makeContent(dir string, format func(*content) error) (*content, error) {
	s, err := e.openStore(dir)
	if err != nil {
		return nil, fmt.Errorf("make a database in %s: %w", e.o.Dir, diskerr.Explain(e.o.Dir, err))
	}
	c := newContent(s, &e.o.Hooks)
	err = format(c)
	if err == nil {
		err = c.syncFiles() // CURRENT may name it before anything else is flushed
	}
	if err != nil {
		err = fmt.Errorf("make a database in %s: %w", e.o.Dir, diskerr.Explain(e.o.Dir, err))
		return nil, errors.Join(err, s.close())
	}
	return c, nil
}
