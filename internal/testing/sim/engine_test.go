//go:build heavy

package sim

import (
	"fmt"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/rig"
)

var errPlanned = rig.ErrPlanned

// storeFaults are what is wrong with a node's store.
type storeFaults struct {
	full    atomic.Bool  // no room for writes and syncs
	refused atomic.Int64 // how often that was so
	broken  atomic.Bool  // the next Apply fails
	written written
	engine  atomic.Pointer[storage.Engine] // of the present process
	// atCutoff is called when the store next raises the cutoff of a slot's receipts.
	atCutoff atomic.Pointer[func()]
}

func (f *storeFaults) room() error {
	if f.full.Load() {
		f.refused.Add(1)
		return fmt.Errorf("%w: %w", storage.ErrFull, errPlanned)
	}
	return nil
}

func (f *storeFaults) apply() error {
	if f.broken.Load() {
		return errPlanned
	}
	return nil
}

// wrap puts the faults before an engine.
func (f *storeFaults) wrap(e storage.Engine) storage.Engine {
	f.engine.Store(&e)
	if d, ok := e.(storage.Durable); ok {
		return evicting(&faultyDisk{Durable: d, f: f}, e)
	}
	return evicting(&faultyMemory{Snapshotter: e.(storage.Snapshotter), f: f}, e)
}

type faultyMemory struct {
	storage.Snapshotter
	f *storeFaults
}

func (e *faultyMemory) Reserve(bytes int) error {
	if err := e.f.room(); err != nil {
		return err
	}
	return e.Snapshotter.Reserve(bytes)
}

func (e *faultyMemory) ReserveUrgent(bytes int) error {
	if err := e.f.room(); err != nil {
		return err
	}
	return e.Snapshotter.ReserveUrgent(bytes)
}

func (e *faultyMemory) Apply(lsn cluster.LSN, recs []record.Record) error {
	if err := e.f.apply(); err != nil {
		return err
	}
	e.f.written.note(lsn, recs)
	e.f.beforeApply(recs)
	return e.Snapshotter.Apply(lsn, recs)
}

func (e *faultyMemory) Stage(p storage.StagePlan) (storage.Staging, error) {
	if err := e.f.room(); err != nil {
		return nil, err
	}
	return stageCounted(e.Snapshotter, p)
}

type faultyDisk struct {
	storage.Durable
	f *storeFaults
}

func (e *faultyDisk) Reserve(bytes int) error {
	if err := e.f.room(); err != nil {
		return err
	}
	return e.Durable.Reserve(bytes)
}

func (e *faultyDisk) ReserveUrgent(bytes int) error {
	if err := e.f.room(); err != nil {
		return err
	}
	return e.Durable.ReserveUrgent(bytes)
}

func (e *faultyDisk) Apply(lsn cluster.LSN, recs []record.Record) error {
	e.f.written.note(lsn, recs)
	e.f.beforeApply(recs)
	return e.Durable.Apply(lsn, recs)
}

func (e *faultyDisk) Stage(p storage.StagePlan) (storage.Staging, error) {
	if err := e.f.room(); err != nil {
		return nil, err
	}
	return stageCounted(e.Durable, p)
}

func (e *faultyDisk) Snapshot(above cluster.LSN) (storage.Base, []storage.Capture, error) {
	return e.Durable.(storage.Snapshotter).Snapshot(above)
}

var (
	_ storage.Snapshotter = (*faultyMemory)(nil)
	_ storage.Snapshotter = (*faultyDisk)(nil)
	_ storage.Durable     = (*faultyDisk)(nil)
)
