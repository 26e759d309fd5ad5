//go:build heavy

package node

import (
	"errors"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
)

func FuzzSplitMessages(f *testing.F) {
	plan, _ := cluster.EncodeCommand(cluster.PlanSplit{On: cluster.On{Group: cluster.GroupID{1}},
		Plan: cluster.SplitPlan{Slots: cluster.Shard(1).Slots(), To: []cluster.NodeID{"b"}}})
	var request codec.Encoder
	request.Bytes(plan)
	f.Add(request.B)
	f.Add(make([]byte, len(cluster.GroupID{})))
	f.Add([]byte("\x04hint\x01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := readSplitRequest((&codec.Decoder{B: b})); err != nil &&
			!errors.Is(err, codec.ErrMalformed) {
			t.Errorf("as a request: %v", err)
		}
		for _, told := range []error{nil, kverr.ErrBusy} {
			id, err := readSplitOutcome((&codec.Decoder{B: b}), "a", told)
			if !errors.Is(err, told) && !errors.Is(err, kverr.ErrUnconfirmed) || err != nil &&
				!id.IsZero() {
				t.Errorf("after %v: %v, %v", told, id, err)
			}
		}
	})
}
