package receiver

import (
	"context"
	"errors"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// The primary answers a replica that has diverged with a full copy of each shard that the replica
// has changed since. The replica can do better: it lists the keys that it has changed, begins a
// staging store that will revert them, and offers again. The list belongs to that staging store,
// and each offer of the store carries it. So the keys that the install removes are exactly those
// that the primary was asked for.
//
// A shard that is not listed comes in full. That is the way out of every doubt.

// smallDiverged limits the diverged keys once a longer list has got no answer. It is the size of a
// frame of the log, which every link must be able to carry in time.
const smallDiverged = 256 << 10

// common returns the LSN up to which the base is a part of the answer's history.
func (a *Attempt) common(ans *wire.Answer) cluster.LSN {
	base := a.rcv.engine.Base()
	return min(base.LSN, ans.History.Common(base.History, math.MaxUint64, base.LSN))
}

// mayRevert reports whether the base belongs to the group, and all hosts can revert keys.
func (a *Attempt) mayRevert() bool {
	v := a.rcv.coord.View()
	g, ok := v.Groups[a.Group]
	return ok && a.rcv.env.HasBase(g) && feature.RevertedKeys.OpenAt(v.Level)
}

// dropOutdated drops the parked staging store if another failover has moved the end of the common
// history, up or down. Other keys have diverged then, and what was staged is of a history that has
// been dropped too. It reports whether the attempt must offer again.
func (a *Attempt) dropOutdated(ans *wire.Answer) bool {
	s := a.parked.staging
	if s == nil || !ans.Keep || s.common == a.common(ans) || !a.mayRevert() {
		return false
	}
	a.parked.drop()
	return true
}

// shouldRevert reports whether a list of the diverged keys may spare some full shards of an answer.
func (a *Attempt) shouldRevert(ans *wire.Answer) bool {
	common := a.common(ans)
	if ans.Keep || ans.Streams == 0 || common == 0 || !a.mayRevert() {
		return false
	}
	diverged := int64(0)
	for _, changed := range a.rcv.engine.Changed() {
		if changed > common {
			diverged++
		}
	}
	return diverged > 0 && !a.tooManyToMerge(fullShards(ans)-diverged)
}

// stageRevert lists the diverged keys, and parks a staging store that will revert them. It reports
// whether it has done so. If not, no shard can be reverted, and the answer holds as it is.
func (a *Attempt) stageRevert(ctx context.Context, ans *wire.Answer) (bool, error) {
	d, err := a.listDiverged(ctx, a.common(ans))
	if err != nil || len(d.Keys) == 0 {
		return false, err
	}
	p := storage.StagePlan{History: ans.History, Diverged: d}
	for i := range p.Kinds {
		p.Kinds[i] = ans.Plans[i].Kind
	}
	keys := 0
	for shard, list := range d.Keys {
		p.Kinds[shard] = storage.StageDelta
		keys += len(list)
	}
	full := max(fullShards(ans), 1)
	p.Bytes = ans.Bytes / full * max(full-int64(len(d.Keys)), 0)
	if err := a.stage(ans, p); err != nil {
		return false, err
	}
	a.rcv.log.Info("asking the primary for the keys of writes that a failover has dropped",
		"keys", keys, "shards", len(d.Keys), "above_lsn", uint64(d.At))
	return true, nil
}

// listDiverged reads from the base which keys it has changed above an LSN. It leaves out a shard
// that may have lost a tombstone above that LSN, that has too many such keys, or that cannot be
// read.
func (a *Attempt) listDiverged(ctx context.Context, at cluster.LSN) (*storage.Divergence, error) {
	rcv := a.rcv
	d := &storage.Divergence{At: at, Keys: map[cluster.Shard][]storage.Key{}}
	left := wire.MaxDiverged
	if a.parked.narrow {
		left = smallDiverged
	}
	for i, changed := range rcv.engine.Changed() {
		if changed <= at {
			continue
		}
		shard := cluster.Shard(i)
		keys, size, err := storage.KeysAbove(ctx, rcv.engine, shard, at, left, rcv.link.Gained)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil:
			d.Keys[shard] = keys
			left -= size
		case !errors.Is(err, storage.ErrHorizon) && !errors.Is(err, storage.ErrTooMuch):
			rcv.log.Warn("cannot list the diverged keys of a shard: it is copied in full",
				"shard", i, "error", err)
		}
		rcv.link.Gained()
	}
	return d, nil
}

// unanswered notes that an offer with a body of that size has got no answer. The link may be too
// slow for a long list of keys, or its frames too small, and then the same offer would fail for
// ever. So the next attempt makes a short list.
func (p *parking) unanswered(body int) {
	if body > smallDiverged && !p.narrow {
		p.narrow = true
		p.drop()
	}
}
