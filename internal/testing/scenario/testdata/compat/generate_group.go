package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/transport"
)

// member is a node with a voter beside it.
type member struct {
	id    string
	end   transport.Transport
	voter *consensus.Coordinator
	node  *kv.Node
}

// group is three members over TCP, each with a voter, which were closed one after the other. The
// voter of n1 has all in its log, the others a snapshot with some entries after it.
func group(ctx context.Context, tmp, out string) {
	dir := filepath.Join(tmp, "group")
	var peers []consensus.Peer
	for i := range 3 {
		peers = append(peers, consensus.Peer{ID: fmt.Sprint("n", i+1), Addr: fmt.Sprint("127.0.0.1:", 27101+i)})
	}
	var members []*member
	for i, p := range peers {
		timing := consensus.ForLAN()
		if i > 0 {
			timing.Snapshot = 8
		}
		members = append(members, open(ctx, filepath.Join(dir, p.ID), p, peers, timing))
	}
	for _, m := range members {
		check(m.node.Join(ctx, "orders"))
	}
	c := newContent(members[0].node)
	c.first(ctx)
	handOver(ctx, members[0], members[1])
	handOver(ctx, members[1], members[0])
	for _, id := range []string{"n2", "n3"} {
		for pattern := filepath.Join(dir, id, "raft", "snapshots", "*", "state.bin"); ; time.Sleep(time.Second) {
			if found, err := filepath.Glob(pattern); err != nil || len(found) > 0 {
				check(err)
				break
			}
			check(ctx.Err())
		}
	}
	handOver(ctx, members[0], members[2])
	c.second(ctx)
	handOver(ctx, members[2], members[0])
	c.write(ctx, filepath.Join(out, "group.txt"))
	for _, i := range []int{2, 1, 0} {
		check(errors.Join(members[i].node.Close(), members[i].voter.Close(), members[i].end.Close()))
	}
	check(pack(dir, filepath.Join(out, "group.tar.gz")))
}

func open(ctx context.Context, dir string, p consensus.Peer, peers []consensus.Peer, timing consensus.Timing) *member {
	m := &member{id: p.ID}
	var err error
	m.end, err = transport.ListenTCP(p.Addr, transport.TCPOptions{NodeID: cluster.NodeID(p.ID), ClusterID: "orders"})
	check(err)
	m.voter, err = consensus.Open(ctx, consensus.Options{ID: p.ID, Dir: filepath.Join(dir, "raft"), Transport: m.end, Peers: peers, Timing: timing})
	check(err)
	m.node, err = kv.Open(ctx, kv.Options{ID: p.ID, Dir: filepath.Join(dir, "data"), Transport: m.end, Coordinator: m.voter})
	check(err)
	return m
}

// handOver begins a reign. It waits until both members are in sync.
func handOver(ctx context.Context, from, to *member) {
	for {
		err := from.node.HandOver(ctx, to.id)
		if err == nil {
			break
		}
		var op *kv.OpError
		if !errors.As(err, &op) || !op.Heals {
			check(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	check(to.node.Wait(ctx, func(s kv.Status) bool {
		g, ok := to.node.View().GroupNamed("orders")
		return ok && s.CanWrite && len(g.InSync()) == 3
	}))
}
