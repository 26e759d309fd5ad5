package consensus

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/codec"
)

var _ cluster.LivenessReporter = (*Coordinator)(nil)

// Liveness implements cluster.LivenessReporter.
func (c *Coordinator) Liveness(ctx context.Context,
	g cluster.GroupID) (map[cluster.MemberID]time.Duration, error) {
	var out map[cluster.MemberID]time.Duration
	b, err := c.ask(ctx, wire.AskAlive, g[:], func(l *leadership) ([]byte, error) {
		out = l.liveness(g)
		return nil, nil
	})
	if err != nil || b == nil {
		return out, err
	}
	return decodeLiveness(b)
}

func (l *leadership) liveness(g cluster.GroupID) map[cluster.MemberID]time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ctl.Liveness(l.c.fsm.latest(), g, l.c.clock.Now())
}

// decodeGroup decodes a request that consists of a group ID and nothing else.
func decodeGroup(body []byte) (g cluster.GroupID, err error) {
	if copy(g[:], body) != len(body) || len(body) != len(g) {
		return g, fmt.Errorf("%w: a group of %d bytes", ErrProtocol, len(body))
	}
	return g, nil
}

func encodeLiveness(m map[cluster.MemberID]time.Duration) []byte {
	b := binary.AppendUvarint(nil, uint64(len(m)))
	for id, left := range m {
		b = append(appendText(b, string(id.Node)), id.Store[:]...)
		b = binary.AppendUvarint(b, uint64(left))
	}
	return b
}

func decodeLiveness(b []byte) (map[cluster.MemberID]time.Duration, error) {
	r := &codec.Decoder{B: b}
	m := map[cluster.MemberID]time.Duration{}
	for range r.Uvarint() {
		id := cluster.MemberID{Node: cluster.NodeID(r.TextUpTo(cluster.MaxNodeID))}
		id.Store = r.ID()
		left := time.Duration(min(r.Uvarint(), uint64(2*cluster.MaxLease)))
		if r.Err != nil {
			break
		}
		m[id] = left
	}
	return m, wire.End(r)
}
