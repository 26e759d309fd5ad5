//go:build unix

package chaos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kvbalance"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/replica"
)

const entryBytes = 100 // key and value together

// valueFor returns n in digits, and then bytes that cannot be compressed.
func valueFor(key []byte, n int) []byte {
	rnd := rand.NewPCG(uint64(crc32.ChecksumIEEE(key)), uint64(n))
	value := fmt.Appendf(make([]byte, 0, entryBytes), "%d ", n)
	for len(key)+len(value) < entryBytes {
		value = binary.LittleEndian.AppendUint64(value, rnd.Uint64())
	}
	return value[:entryBytes-len(key)]
}

func filledEntry(n int) (key, value []byte) {
	key = fmt.Appendf(nil, "entry-%010d", n)
	return key, valueFor(key, n)
}

// Fill writes the entries from span[0] to before span[1], in one batch for each group.
func (s *hostService) Fill(span [2]int, _ *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for {
		err := writeByGroup(ctx, s.host.Node(), span[0], span[1])
		again := errors.Is(err, kv.ErrCrossGroup) || errors.Is(err, kv.ErrUnconfirmed)
		if !again || ctx.Err() != nil {
			return err
		}
	}
}

func writeByGroup(ctx context.Context, node *kv.Node, from, to int) error {
	v, batches := node.View(), map[cluster.GroupID]*kv.Batch{}
	for n := from; n < to; n++ {
		key, value := filledEntry(n)
		g, _ := v.Owner(cluster.KeySlot(key))
		if batches[g.ID] == nil {
			batches[g.ID] = new(kv.Batch)
		}
		batches[g.ID].Set(key, value)
	}
	for _, b := range batches {
		if _, err := node.Write(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// Pause pauses or resumes moves.
func (s *hostService) Pause(paused bool, _ *int) error {
	if paused {
		return s.host.Pause(context.Background())
	}
	return s.host.Resume(context.Background())
}

// Drain drains a host, and reports whether that is done. It waits only briefly.
func (s *hostService) Drain(id string, done *bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := s.host.Drain(ctx, id)
	// A copy has nowhere to go while its only place is slow to answer. The drain goes on.
	if *done = err == nil; ctx.Err() != nil || errors.Is(err, kvhost.ErrNowhere) {
		return nil
	}
	return err
}

// Sight is how one host sees the cluster.
type Sight struct {
	View   []byte
	Sizes  kvbalance.Sizes
	Copies map[cluster.GroupID]bool // that it has in sync, and that serve or follow
	Busy   []string                 // what is left to do
}

// Sight tells how the host sees the cluster.
func (s *hostService) Sight(_ int, out *Sight) error {
	v, st := s.host.Coordinator().View(), s.host.Status()
	*out = Sight{View: cluster.EncodeView(v), Copies: map[cluster.GroupID]bool{}}
	out.Sizes = kvbalance.Measure(s.host.Nodes(), 0).Sizes
	for _, n := range st.Nodes {
		m, member := v.Groups[n.Group].Member(cluster.NodeID(n.ID))
		if m.InSync && (n.CanWrite || n.State == replica.Following) {
			out.Copies[n.Group] = true
		} else if member {
			out.Busy = append(out.Busy, fmt.Sprintf("%s is %v (%v)", n.ID, n.State, n.Reason))
		}
	}
	for _, step := range kvbalance.LastRound(s.host).Steps {
		out.Busy = append(out.Busy, step.String())
	}
	for _, h := range st.Hosts {
		if !h.Draining && (!h.SilentSince.IsZero() || h.Room == 0) {
			out.Busy = append(out.Busy, h.ID+" has not offered room")
		}
	}
	if st.Err != nil {
		out.Busy = append(out.Busy, st.Err.Error())
	}
	return nil
}

// Digest stands for the entries of each shard, in any order.
type Digest [cluster.NumShards]struct{ Entries, Sum uint64 }

func (d *Digest) add(key, value []byte) {
	shard := &d[cluster.KeySlot(key).Shard()]
	shard.Entries++
	shard.Sum += uint64(crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, value))
}

// Digest reads the copies that the host itself holds.
func (s *hostService) Digest(_ int, d *Digest) error {
	for _, n := range s.host.Nodes() {
		g, member := n.View().GroupOf(cluster.NodeID(n.Status().ID))
		if !member {
			continue
		}
		for it, err := range n.Scan(context.Background(), nil, kv.EarlierData()) {
			if err != nil {
				return err
			}
			if g.Slots.Has(cluster.KeySlot(it.Key)) {
				d.add(it.Key, it.Value)
			}
		}
	}
	return nil
}

// Count counts the entries of the whole cluster.
func (s *hostService) Count(_ int, n *int) (err error) {
	*n, err = s.host.Node().Count(context.Background(), nil)
	return err
}
