package badger

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Reopener is an engine that can be closed and opened again while its users hold on to it. It
// passes each call on to the present Engine. So a reopening is an ordinary Close and an ordinary
// Open, with all their checks.
type Reopener struct{ cur atomic.Pointer[Engine] }

var (
	_ storage.Durable     = (*Reopener)(nil)
	_ storage.Evicter     = (*Reopener)(nil)
	_ storage.Snapshotter = (*Reopener)(nil)
)

// NewReopener returns a Reopener that begins with e.
func NewReopener(e *Engine) *Reopener {
	r := new(Reopener)
	r.cur.Store(e)
	return r
}

// Reopen closes the engine as a crash would leave it, and opens its directory again. What was not
// committed is gone. The data keeps its store ID only if nothing that was committed is missing.
// OnCommit and BeforeCommit must be called again afterwards.
//
// Until Reopen has succeeded, calls that need the disk return the engine's fault. Only one Reopen
// may run at a time, and not beside Close.
func (r *Reopener) Reopen(ctx context.Context) error {
	old := r.cur.Load()
	if err := old.mayReopen(); err != nil {
		return err
	}
	// With a fault, Close does not mark the directory as closed. A copy of a closed one could take
	// the place of this one, because the node keeps its incarnation.
	old.queue.Fail(fmt.Errorf("%w: the store in %s is being reopened", storage.ErrDisk, old.o.Dir))
	old.makesWay.Store(true)
	closeErr := old.Close() // Open finds out what that has cost
	e, err := Open(ctx, old.o)
	if errors.Is(err, storage.ErrLocked) && closeErr != nil {
		return closeErr
	}
	if err != nil {
		return err
	}
	if e.StoreID() == old.StoreID() && e.lacksPartOf(old) {
		e.log.Warn("the disk has lost what was committed last: the data gets a new identity",
			"dir", e.o.Dir)
		if err := e.SetStoreID(cluster.NewStoreID()); err != nil {
			return errors.Join(err, e.Close())
		}
	}
	e.sums.allowed.Store(old.sums.allowed.Load())
	e.SetAlone(old.alone.Load())
	for s := range cluster.NumShards { // see Lock
		old.Lock(cluster.Shard(s))
		defer old.Unlock(cluster.Shard(s))
	}
	r.cur.Store(e)
	return nil
}

// mayReopen returns why it is too early to try. Closing a database needs space and files too.
func (e *Engine) mayReopen() error {
	if err := e.checkDisk(); err != nil {
		return err
	}
	if !Exists(e.o.Dir) { // Open would begin an empty store, perhaps below a missing volume
		return fmt.Errorf("%w: the store in %s is gone; bring it back", storage.ErrDisk, e.o.Dir)
	}
	if e.closed.Load() {
		return nil
	}
	return e.files.ForOpening(e.cur.Load().dir)
}

// lacksPartOf reports whether the engine may hold less than its predecessor had committed. Open
// cannot know that if the file system has dropped what was not flushed, without a new boot.
func (e *Engine) lacksPartOf(old *Engine) bool {
	now, was := e.cur.Load(), old.cur.Load()
	j := was.journal.Load()
	return now.id != was.id || j != nil && now.found.Before(j.End())
}

// Lock implements storage.Engine. The engine is not replaced while anybody holds a shard's lock.
func (r *Reopener) Lock(s cluster.Shard) {
	for {
		e := r.cur.Load()
		e.Lock(s)
		if r.cur.Load() == e {
			return
		}
		e.Unlock(s)
	}
}
