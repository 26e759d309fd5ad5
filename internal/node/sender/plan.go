package sender

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// syncSource describes what a primary can sync a replica from.
type syncSource struct {
	floor, end cluster.LSN       // the log in memory holds the records above floor, up to end
	base       storage.Base      // the primary's own data
	horizons   storage.ShardLSNs // up to these LSNs, tombstones may be gone
}

// planSync decides how a replica gets what it lacks. f is the end of the history that the primary
// and the replica have in common.
//
//   - If the replica's base has nothing above f, and the log in memory reaches back to the end of
//     the base, the replica applies the log to its base.
//   - Otherwise a shard that the replica has changed above f is sent in full, unless an earlier
//     attempt has staged it. But if the offer lists its diverged keys, and the store still has all
//     tombstones above f, it takes a delta above f, which also has those keys.
//   - The other shards take the log, if the log in memory reaches back to the lowest of their
//     positions.
//   - Otherwise each of them takes a delta, if the store still has all tombstones since the shard's
//     position. If not, it is sent in full.
//   - If the stream of a shard was cut off, it resumes there.
//
// kind is the most extensive kind that is streamed, or StageLog if the log alone is enough.
func planSync(src *syncSource, o *wire.Offer) (a *wire.Answer, kind storage.StageKind) {
	a = &wire.Answer{History: src.base.History, End: src.end}
	f := cluster.LSN(0)
	if o.HasBase {
		f = src.base.History.Common(o.Base.History, src.end, o.Base.LSN)
	}
	if o.HasBase && o.Base.LSN <= f && src.floor <= o.Base.LSN && unchangedAbove(&o.Changed, f) {
		a.InPlace, a.LogFrom = true, o.Base.LSN
		return a, storage.StageLog
	}
	shards := shardProgresses(o, f, src.base.History, src.end)
	a.Keep = o.Staging
	low := src.end
	for _, st := range shards {
		if st.complete {
			low = min(low, st.lsn)
		}
	}
	a.LogFrom = low
	kind = storage.StageLog
	for i, st := range shards {
		p := &a.Plans[i]
		switch {
		case st.complete && src.floor <= low:
			p.Kind = st.kind
		case st.complete && src.horizons[i] <= st.lsn:
			*p = wire.Plan{Kind: storage.StageDelta, Stream: true, Above: st.lsn}
		case st.resume:
			*p = wire.Plan{Kind: st.kind, Stream: true, Resume: true}
			if st.kind == storage.StageDelta {
				p.Above = min(o.Base.LSN, f)
			}
		case st.reverts && src.horizons[i] <= f:
			*p = wire.Plan{Kind: storage.StageDelta, Stream: true, Above: f}
		default:
			*p = wire.Plan{Kind: storage.StageFull, Stream: true}
		}
		switch {
		case p.Stream && p.Kind == storage.StageFull:
			kind = storage.StageFull
		case p.Stream && kind != storage.StageFull:
			kind = storage.StageDelta
		}
	}
	return a, kind
}

// tombstonesNeeded returns the LSN above which the sync of an answer needs the tombstones.
//
// A diverged shard that has yet to be streamed may be reverted, in this round or after the replica
// has listed its keys. That needs the tombstones above f, even if no other shard is that far behind.
func tombstonesNeeded(src *syncSource, o *wire.Offer, a *wire.Answer) cluster.LSN {
	if !o.HasBase {
		return a.LogFrom
	}
	f := src.base.History.Common(o.Base.History, src.end, o.Base.LSN)
	for i, p := range a.Plans {
		if f > 0 && p.Stream && o.Changed[i] > f && src.horizons[i] <= f {
			return min(a.LogFrom, f)
		}
	}
	return a.LogFrom
}

func unchangedAbove(changed *storage.ShardLSNs, f cluster.LSN) bool {
	for _, lsn := range changed {
		if lsn > f {
			return false
		}
	}
	return true
}

// shardProgress is how much of one shard a replica has, as the primary sees it.
type shardProgress struct {
	kind     storage.StageKind
	complete bool
	lsn      cluster.LSN // if complete: the replica has everything up to here
	resume   bool        // incomplete, but its stream can be resumed
	reverts  bool        // diverged, but the staging store will revert the listed keys
}

// shardProgresses reads from an offer how much of each shard a sync can build on. f is the end of
// the history that the primary and the replica have in common. own and end are the primary's
// history and the end of its log.
func shardProgresses(
	o *wire.Offer, f cluster.LSN, own cluster.History, end cluster.LSN,
) (out [cluster.NumShards]shardProgress) {
	staged := cluster.LSN(0)
	if o.Staging {
		top := cluster.LSN(0)
		for i := range o.Positions {
			top = max(top, o.Positions[i].LSN)
		}
		staged = own.Common(o.History, end, top)
	}
	for i := range out {
		st := &out[i]
		if o.HasBase && o.Changed[i] <= f {
			*st = shardProgress{kind: storage.StageLog, complete: true, lsn: min(o.Base.LSN, f)}
		}
		p := &o.Positions[i]
		if _, listed := o.Diverged.Of(cluster.Shard(i), f); listed {
			st.reverts = o.Staging && p.Kind == storage.StageDelta
		}
		if !o.Staging || p.LSN > staged {
			continue
		}
		switch {
		case p.Kind == storage.StageFull || p.Kind == storage.StageDelta && (st.complete || st.reverts):
			if p.Complete {
				*st = shardProgress{kind: p.Kind, complete: true, lsn: p.LSN}
			} else if len(p.Token) > 0 {
				*st = shardProgress{kind: p.Kind, resume: true}
			} else if p.Kind == storage.StageFull {
				*st = shardProgress{}
			}
		case p.Kind == storage.StageLog && st.complete:
			st.lsn = max(st.lsn, p.LSN) // the log was replayed on top of it in the staging store
		}
	}
	return out
}
