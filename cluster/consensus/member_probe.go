package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/internal/codec"
)

var (
	diskKey = []byte("hessonite/disk")
	// peerDiskKey is followed by a voter's ID. It holds the generation, and the voter's disk in it.
	peerDiskKey = "hessonite/met/"

	// companionKey is followed by a voter's ID. It holds the disk that the voter had when this one
	// bootstrapped the cluster.
	companionKey = "hessonite/companion/"
)

// probeAnswer is what a coordinator answers about itself when another one introduces itself.
type probeAnswer struct {
	generation cluster.ID
	// bootstraps means that the node is one of the first voters and knows of no cluster, and that
	// it has no state or bootstrapped a cluster together with the voter that asks.
	bootstraps bool
	disk       cluster.ID // its own disk; zero without one
	// recorded is the disk that it has recorded for the voter that asks, or zero.
	recorded cluster.ID
	// blank means that the node is one of the first voters, and has bootstrapped a cluster but
	// heard nothing since.
	blank bool
	// putBack means that it has given up its server ID, because its directory was put back.
	putBack bool
}

func (s probeAnswer) encode() []byte {
	says := byte(0)
	if s.bootstraps {
		says |= 1
	}
	if s.blank {
		says |= 2
	}
	if s.putBack {
		says |= 8 // releases before v0.7 have used 4
	}
	return slices.Concat([]byte{says}, s.generation[:], s.disk[:], s.recorded[:])
}

func decodeProbeAnswer(b []byte) (s probeAnswer, err error) {
	r := &codec.Decoder{B: b}
	says := r.U8()
	s.generation = r.ID()
	s.disk = r.ID()
	s.recorded = r.ID()
	s.bootstraps = says&1 != 0
	s.blank = says&2 != 0
	s.putBack = says&8 != 0
	return s, wire.End(r)
}

// introduction is what a voter sends about itself. votes is set if it has a vote, or all that it
// needs for one.
type introduction struct {
	id    string
	disk  cluster.ID
	votes bool
	level uint32 // the highest feature level that it knows
	adds  bool   // it leads, and is about to make the receiver a voter
}

func (i introduction) encode() []byte {
	votes := byte(0)
	if i.votes {
		votes |= 1
	}
	if i.adds {
		votes |= 2
	}
	return binary.AppendUvarint(append(append(appendText(nil, i.id), i.disk[:]...), votes),
		uint64(i.level))
}

func decodeIntroduction(b []byte) (i introduction, err error) {
	r := &codec.Decoder{B: b}
	i.id = r.TextUpTo(cluster.MaxNodeID)
	i.disk = r.ID()
	votes := r.U8()
	i.votes = votes&1 != 0
	i.adds = votes&2 != 0
	i.level = uint32(min(r.Uvarint(), math.MaxUint32))
	return i, wire.End(r)
}

// disk returns the ID of this voter's disk, or zero without a disk.
func (c *Coordinator) disk() cluster.ID { return c.storedID(diskKey) }

// recordedDisk returns the disk with which a voter has voted, as far as this voter has heard, or
// zero.
func (c *Coordinator) recordedDisk(id string) (disk cluster.ID) {
	if c.store == nil {
		return disk
	}
	b, err := c.store.Get([]byte(peerDiskKey + id))
	now := c.fsm.current()
	if err == nil && len(b) == len(now)+len(disk) && cluster.ID(b[:len(now)]) == now {
		copy(disk[:], b[len(now):])
	}
	return disk
}

// recordDisk stores the disk of a voter. It keeps the first one that it hears of for each voter.
func (c *Coordinator) recordDisk(id string, disk cluster.ID) {
	now := c.fsm.current()
	if c.store == nil || disk.IsZero() || now.IsZero() || !c.recordedDisk(id).IsZero() {
		return
	}
	if err := c.store.Set([]byte(peerDiskKey+id), append(now[:], disk[:]...)); err != nil {
		c.log.Error("cannot keep a voter's disk", "voter", id, "error", err)
	}
}

// answerProbe answers another voter that introduces itself.
func (c *Coordinator) answerProbe(body []byte) ([]byte, error) {
	i, err := decodeIntroduction(body)
	if err != nil {
		return nil, err
	}
	if err := c.noteVoter(i); err != nil {
		return nil, err
	}
	if i.votes {
		c.recordDisk(i.id, i.disk)
	} else {
		notify(c.wake)
	}
	if i.adds && c.raft() != nil {
		c.layer.Admit()
	}
	if l := c.leads(); l != nil {
		l.voterKnows(i.id, i.level)
	}
	now := c.fsm.current()
	s := probeAnswer{generation: now, disk: c.disk(), recorded: c.recordedDisk(i.id),
		putBack: c.wasPutBack()}
	if c.isFirstVoter() && now.IsZero() {
		// An index of 1 means that the only entry is the list of voters.
		s.bootstraps, s.blank = c.store == nil || !c.hasState() || c.companion(i),
			c.raft().LastIndex() == 1
	}
	return s.encode(), nil
}

// companion reports whether the voter, with this disk, was there when this one bootstrapped the
// cluster.
func (c *Coordinator) companion(i introduction) bool {
	if c.store == nil {
		return false
	}
	b, err := c.store.Get([]byte(companionKey + i.id))
	return err == nil && !i.disk.IsZero() && string(b) == string(i.disk[:])
}

// introduce tells all other voters about this voter's disk, and reports whether all have heard it.
func (c *Coordinator) introduce(votes bool) bool {
	others := c.others()
	answers := c.probeAll(slices.DeleteFunc(slices.Clone(c.known()), func(p Peer) bool {
		return !lists(others, p.ID) && (!c.readmits() || c.inTouch())
	}), votes)
	all := true
	for _, p := range others {
		s, answered := answerOf(answers, p.ID)
		// it knows of no cluster yet
		if !answered || votes && s.recorded.IsZero() && !s.disk.IsZero() {
			all = false
		}
	}
	return all
}

var errHalted = errors.New("it has stopped, and tells nothing of its cluster")

// probe introduces this voter to another coordinator.
func (c *Coordinator) probe(ctx context.Context, p Peer, votes bool) (probeAnswer, error) {
	return c.sendProbe(ctx, p, introduction{id: c.opts.ID, disk: c.disk(), votes: votes,
		level: c.opts.level})
}

func (c *Coordinator) sendProbe(ctx context.Context, p Peer, me introduction) (s probeAnswer,
	err error) {
	ctx, cancel := context.WithTimeout(ctx, c.stepTimeout())
	defer cancel()
	l, err := c.link(ctx, p.transportPeer())
	if err != nil {
		return s, err
	}
	rep, _ := l.Ask(ctx, wire.Request{Kind: wire.AskProbe}, me.encode())
	switch {
	case rep.Err != nil:
		return s, rep.Err
	case rep.Code == wire.CodeNotLeader:
		return s, fmt.Errorf("voter %q: %w", p.ID, errHalted)
	case rep.Code != wire.CodeOK:
		return s, wire.ErrorOf(rep.Code, string(rep.Body))
	}
	return decodeProbeAnswer(rep.Body)
}
