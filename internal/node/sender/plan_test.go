package sender

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// What a primary whose store ends at 200, in its second epoch since 101, sends to a replica.
func TestPlanSync(t *testing.T) {
	first := cluster.Reign{Epoch: 1, ID: cluster.ReignID{1}, First: 1}
	second := cluster.Reign{Epoch: 2, ID: cluster.ReignID{2}, First: 101}
	history := cluster.History{Group: cluster.GroupID{1}, Reigns: []cluster.Reign{first, second}}
	before := cluster.History{Group: history.Group, Reigns: []cluster.Reign{first}}
	fork := cluster.History{Group: history.Group,
		Reigns: []cluster.Reign{first, {Epoch: 2, ID: cluster.ReignID{9}, First: 101}}}
	const odd = 3 // the shard that a case is about
	based := func(h cluster.History, end, changed cluster.LSN) *wire.Offer {
		o := &wire.Offer{HasBase: true, Base: storage.Base{History: h, LSN: end}}
		o.Changed[odd] = changed
		return o
	}
	staged := func(o *wire.Offer, p storage.StagePosition) *wire.Offer {
		o.Staging, o.History = true, history
		for i := range o.Positions {
			o.Positions[i] = storage.StagePosition{Kind: storage.StageFull, LSN: 180,
				Complete: true}
		}
		o.Positions[odd] = p
		return o
	}
	full, log := wire.Plan{Kind: storage.StageFull, Stream: true}, wire.Plan{Kind: storage.StageLog}
	for name, c := range map[string]struct {
		floor, horizon cluster.LSN
		offer          *wire.Offer
		kind           storage.StageKind
		inPlace        bool
		from           cluster.LSN
		odd, others    wire.Plan
	}{
		"has nothing": {0, 0, &wire.Offer{}, storage.StageFull, false, 200, full,
			full},
		"lacks what the log holds": {150, 0, based(history, 170, 170), storage.StageLog, true,
			170, log, log},
		"ended before the second epoch": {50, 0, based(before, 90, 90), storage.StageLog, true, 90,
			log, log},
		"lacks more than the log holds": {180, 100, based(history, 170, 170), storage.StageDelta,
			false, 170,
			wire.Plan{Kind: storage.StageDelta, Stream: true, Above: 170},
			wire.Plan{Kind: storage.StageDelta, Stream: true, Above: 170}},
		"lacks deletions that are forgotten": {180, 175, based(history, 170, 170),
			storage.StageFull, false, 170, full, full},
		"has a tail of its own in one shard": {50, 0, based(fork, 120, 110), storage.StageFull,
			false, 100, full, log},
		"had received everything but one shard": {150, 0,
			staged(&wire.Offer{}, storage.StagePosition{}), storage.StageFull, false, 180,
			full, wire.Plan{Kind: storage.StageFull}},
		"had received a part of one shard": {150, 0,
			staged(&wire.Offer{},
				storage.StagePosition{Kind: storage.StageFull, LSN: 180, Token: []byte("here")}),
			storage.StageFull, false, 180, wire.Plan{Kind: storage.StageFull, Stream: true,
				Resume: true}, wire.Plan{Kind: storage.StageFull}},
	} {
		t.Run(name, func(t *testing.T) {
			src := &syncSource{floor: c.floor, end: 200,
				base: storage.Base{History: history, LSN: 200}}
			for i := range src.horizons {
				src.horizons[i] = c.horizon
			}
			a, kind := planSync(src, c.offer)
			if kind != c.kind || a.InPlace != c.inPlace || a.LogFrom != c.from ||
				a.Keep != c.offer.Staging {
				t.Errorf("%v, in place %v, log from %d, keep %v", kind, a.InPlace, a.LogFrom,
					a.Keep)
			}
			for i, p := range a.Plans {
				if want := map[bool]wire.Plan{true: c.odd, false: c.others}[i == odd]; p != want {
					t.Fatalf("shard %d: %+v, want %+v", i, p, want)
				}
			}
		})
	}
}

// With all shards diverged, none takes the log from the common end. Their revert needs the
// tombstones from there all the same.
func TestTombstonesAreKeptForARevertOfAllShards(t *testing.T) {
	first := cluster.Reign{Epoch: 1, ID: cluster.ReignID{1}, First: 1}
	second := cluster.Reign{Epoch: 2, ID: cluster.ReignID{2}, First: 101}
	history := cluster.History{Group: cluster.GroupID{1}, Reigns: []cluster.Reign{first, second}}
	before := cluster.History{Group: history.Group, Reigns: []cluster.Reign{first}}
	for horizon, want := range map[cluster.LSN]cluster.LSN{100: 100, 101: 200} {
		src := &syncSource{end: 200, base: storage.Base{History: history, LSN: 200}}
		o := &wire.Offer{HasBase: true, Base: storage.Base{History: before, LSN: 120}}
		for i := range o.Changed {
			o.Changed[i] = 110
			src.horizons[i] = horizon
		}
		a, _ := planSync(src, o)
		if got := tombstonesNeeded(src, o, a); got != want || a.LogFrom != 200 {
			t.Errorf("horizon %d: tombstones above %d, want %d; log from %d",
				horizon, got, want, a.LogFrom)
		}
	}
}
