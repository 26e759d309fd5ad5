//go:build heavy

package consensus

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftnet"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
)

// Bytes from a peer or a disk that make no sense are a typed error; what decodes is encoded as it
// was.

func FuzzBeat(f *testing.F) {
	f.Add(encodeBeat(cluster.Beat{Node: cluster.MemberID{Node: "n", Store: cluster.NewStoreID()},
		Incarnation: 1, Epoch: 2, WantLease: true, Sealed: cluster.Seal{Last: 1, LSN: 2, Next: 3},
		Seq: 4}))
	f.Add(encodeBeat(cluster.Beat{WantLease: true, Unstretched: true, Seq: 4, Answered: 3}))
	f.Add(encodeBeat(cluster.Beat{Unstretched: true, Seq: 4, Transition: cluster.TransitionID{1}}))
	f.Add(encodeBeat(cluster.Beat{Sealed: cluster.Seal{LSN: 2, Restarted: true}, Seq: 4}))
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := decodeBeat(b)
		if err != nil {
			if !errors.Is(err, ErrProtocol) {
				t.Fatal(err)
			}
			return
		}
		if again, err := decodeBeat(encodeBeat(v)); err != nil || again != v {
			t.Fatalf("%+v became %+v, %v", v, again, err)
		}
	})
}

func FuzzPeers(f *testing.F) {
	f.Add(encodePeers([]Peer{{"a", "b"}, {"c", "d"}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := decodePeers(b)
		if err != nil {
			if !errors.Is(err, ErrProtocol) {
				t.Fatal(err)
			}
			return
		}
		if again, err := decodePeers(encodePeers(v)); err != nil || !reflect.DeepEqual(v, again) {
			t.Fatalf("%+v became %+v, %v", v, again, err)
		}
	})
}

func FuzzLiveness(f *testing.F) {
	f.Add(encodeLiveness(map[cluster.MemberID]time.Duration{{Node: "n",
		Store: cluster.NewStoreID()}: time.Second, {Node: "m"}: 0}))
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := decodeLiveness(b)
		if err != nil {
			if !errors.Is(err, ErrProtocol) {
				t.Fatal(err)
			}
			return
		}
		if again, err := decodeLiveness(encodeLiveness(v)); err != nil ||
			!reflect.DeepEqual(v, again) {
			t.Fatalf("%+v became %+v, %v", v, again, err)
		}
	})
}

func FuzzTestimony(f *testing.F) {
	entry := raftstore.Fingerprint{Position: raftstore.Position{Term: 2, Index: 9}, Sum: 7}
	f.Add(logReport{mark{"v1", entry.Position}, decision{entry, 3}, entry}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		said := decodeLogReport(b)
		if again := decodeLogReport(said.encode()); again != said {
			t.Fatalf("%+v became %+v", said, again)
		}
	})
}

func FuzzHeads(f *testing.F) {
	f.Add(wire.Request{Kind: wire.AskBeat, ID: 7, Timeout: time.Second}.Head())
	f.Add(wire.AnswerHead(7, wire.CodeNotLeader))
	f.Add(encodeGrant(cluster.Grant{Epoch: 1, For: time.Second}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := wire.DecodeRequest(b); err == nil && !bytes.Equal(r.Head()[:9], b[:9]) {
			t.Fatalf("%+v", r)
		}
		if id, c, err := wire.DecodeAnswer(b); err == nil &&
			!bytes.Equal(wire.AnswerHead(id, c), b) {
			t.Fatalf("%d, %d", id, c)
		}
		if g, err := decodeGrant(b); err == nil && g.For > cluster.MaxLease {
			t.Fatalf("a grant for %v", g.For)
		}
		if _, _, err := raftnet.DecodeHello(b); err != nil && !errors.Is(err, ErrProtocol) {
			t.Fatal(err)
		}
	})
}

func FuzzSnapshot(f *testing.F) {
	f.Add(encodeSnapshot(cluster.NewID(), cluster.View{}))
	limited := &fsm{}
	limited.limit.Store(int64(time.Minute))
	f.Add(limited.snapshot(cluster.NewID(), cluster.View{}))
	f.Add([]byte{limitedFormat, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		limit, b := cutLimit(b)
		if limit < 0 || limit > cluster.MaxLease {
			t.Fatalf("a limit of %v", limit)
		}
		g, v, err := decodeSnapshot(b)
		if err != nil {
			if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrLaterRelease) {
				t.Fatal(err)
			}
			return
		}
		if g2, v2, err := decodeSnapshot(encodeSnapshot(g, v)); err != nil || g2 != g ||
			!reflect.DeepEqual(v, v2) {
			t.Fatalf("%v %v became %v %v, %v", g, v, g2, v2, err)
		}
	})
}

// A command that was permitted in one term, and got into the log in another, changes nothing.
func TestCommandOfAnotherTerm(t *testing.T) {
	f := &fsm{views: new(cluster.Publisher)}
	b, err := cluster.EncodeCommand(cluster.Announce{Node: cluster.NodeInfo{ID: "n", Incarnation: 1,
		Store: cluster.NewStoreID()}})
	if err != nil {
		t.Fatal(err)
	}
	if out := f.Apply(raftnode.Entry{Term: 5, Data: commandEntry(4,
		b)}).(outcome); !errors.Is(out.err, cluster.ErrStaleCommand) || len(f.latest().Nodes) != 0 {
		t.Fatalf("%+v", out)
	}
	if out := f.Apply(raftnode.Entry{Term: 5,
		Data: commandEntry(5, b)}).(outcome); out.err != nil || len(f.latest().Nodes) != 1 {
		t.Fatalf("%+v", out)
	}
}

// Nor does a limit on leases: its leader did not know the leases of the terms in between.
func TestLimitOfAnotherTerm(t *testing.T) {
	f := &fsm{}
	f.Apply(raftnode.Entry{Term: 4, Data: leaseEntry(4, time.Minute)})
	out := f.Apply(raftnode.Entry{Term: 5, Data: leaseEntry(3, 0)}).(outcome)
	if !errors.Is(out.err, cluster.ErrStaleCommand) || f.leaseLimit() != time.Minute {
		t.Fatalf("the limit is %v: %v", f.leaseLimit(), out.err)
	}
}

// Whatever is in the log is an outcome, and never a panic.
func FuzzApply(f *testing.F) {
	b, err := cluster.EncodeCommand(cluster.Announce{Node: cluster.NodeInfo{ID: "n", Incarnation: 1,
		Store: cluster.NewStoreID()}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(commandEntry(1, b))
	f.Add(genesisEntry(cluster.ID{}, cluster.NewID()))
	f.Add(leaseEntry(1, time.Minute))
	f.Add(leaseEntry(1, -1))
	f.Fuzz(func(t *testing.T, b []byte) {
		m := &fsm{views: new(cluster.Publisher), keep: func(cluster.ID) error { return nil },
			fault: func(err error) { t.Error(err) }}
		_ = m.Apply(raftnode.Entry{Term: 1, Data: b}).(outcome)
		if limit := m.leaseLimit(); limit < 0 || limit > cluster.MaxLease {
			t.Fatalf("a limit of %v", limit)
		}
	})
}
