package badger

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/stagefile"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// The database of a full sync is built first, and then opened for transactions. A transaction costs
// several times as much for each record, so the build goes on as long as a shard is to come:
//
//   - A shard that begins anew is cleared within the build.
//   - A delta, and the changes with which a resumed stream begins, wait in the spool.
//
// The build ends when all shards are complete and something waits, or with the first record of the
// log, or with the install. It ends earlier only if a sender has no order of keys, like the engine
// in memory. All that it sends would have to wait, and would take twice the space.

// waitingSegment is a part of a finished stream that is not in the staging store's database yet.
type waitingSegment struct {
	stagefile.Segment
	shard cluster.Shard
}

// newBuilder creates a directory, and begins to build a database in it.
func (e *Engine) newBuilder(dir string, key *crypt.Key) (*stagefile.Builder, error) {
	if err := e.files.ForOpening(dir); err != nil {
		return nil, err
	}
	summed, err := e.sums.use()
	if err != nil {
		return nil, err
	}
	fs := countedFS{e.o.Hooks.fs(), &e.stalls.Steps}
	if err := fs.Mkdir(dir); err != nil {
		return nil, err
	}
	if err := guard.MakeDataKey(dir, key); err != nil {
		return nil, err
	}
	dataKey, err := guard.ReadDataKey(dir, key)
	if err != nil {
		return nil, err
	}
	o := databaseOptions(dir, nil).WithBaseTableSize(stagefile.TableSize)
	return stagefile.NewBuilder(stagefile.BuildOptions{
		Database: e.o.Hooks.adjust(o),
		FS:       fs,
		DataKey:  dataKey,
		Summed:   summed,
		Hook:     e.o.Hooks.commit,
	}), nil
}

// make creates the staging store's own database, and starts to build it. One in memory has no
// files, and is filled by transactions instead.
func (s *staging) make() (err error) {
	e := s.e
	if e.dir.Path == "" {
		s.fresh, err = e.openBuilt("", stats.NewDelta())
		if err == nil {
			s.b = s.fresh.begin()
		}
		return err
	}
	b, err := e.newBuilder(e.storePath(s.name), e.dir.Key)
	if err != nil {
		return fmt.Errorf("make a database in %s: %w", e.o.Dir, diskerr.Explain(e.o.Dir, err))
	}
	s.build.Store(b)
	return nil
}

// enterFull adds verified records of the shard's full stream to the staging store's database.
func (sh *stagedShard) enterFull(data []byte) error {
	s := sh.s
	b := s.build.Load()
	if b == nil {
		return s.enter(data)
	}
	if err := s.e.checkDisk(); err != nil {
		return err
	}
	late, err := b.Add(sh.Number, data)
	switch {
	case err != nil:
		return s.spoiled("build", err)
	case len(late) == 0:
		return nil
	case !sh.resumed:
		return s.enter(late)
	}
	seg, err := s.spool.Append(late, 0)
	if err != nil {
		return err
	}
	sh.segs = append(sh.segs, seg)
	return nil
}

// enterSpooled adds what a finished stream has left in the spool to the staging store's database,
// or leaves it waiting for the end of the build. After an error, the rest still waits.
func (sh *stagedShard) enterSpooled() error {
	s := sh.s
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	for _, seg := range sh.segs {
		s.waiting = append(s.waiting, waitingSegment{seg, sh.Number})
	}
	sh.segs, sh.done = nil, 0
	if b := s.build.Load(); b != nil {
		b.End(sh.Number)
		if len(s.waiting) == 0 || !b.Complete() {
			return nil
		}
	}
	return s.finishBuild()
}

// finishBuild ends the build, if there is one, and opens the database. It then adds all that waits.
// The caller has the turn, and calls finishBuild before it adds anything newer.
func (s *staging) finishBuild() error {
	if b := s.build.Load(); b != nil {
		d, err := b.Finish()
		if err != nil {
			return s.spoiled("build", err)
		}
		if s.fresh, err = s.e.openBuilt(s.e.storePath(s.name), d); err != nil {
			return s.spoiled("open what was built", err)
		}
		s.b = s.fresh.begin()
		s.build.Store(nil)
	}
	var buf []byte
	for ; len(s.waiting) > 0; s.waiting = s.waiting[1:] {
		seg := s.waiting[0].Segment
		var err error
		if buf, err = s.spool.Read(seg, buf); err != nil {
			return s.spoiled("read what was staged", err) // no stream will bring it again
		}
		if err := s.putAbove(buf, cluster.LSN(seg.Above)); err != nil {
			return err
		}
	}
	return nil
}

// clear removes a shard from the staging store's database.
func (s *staging) clear(shard cluster.Shard) (err error) {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	if b := s.build.Load(); b != nil {
		err = b.Clear(shard)
	} else {
		if err := s.commit(); err != nil {
			return err
		}
		err = s.fresh.drop(shard, func([]byte) bool { return true })
		s.b.discard()
		s.b = s.fresh.begin()
	}
	if err != nil {
		return s.spoiled("empty a shard", err) // a part of it may be gone
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(w waitingSegment) bool { return w.shard == shard })
	return nil
}
