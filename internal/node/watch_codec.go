package node

import (
	"bytes"
	"errors"
	"math"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
)

// feedRequest is the only frame that the watcher sends on a stream of protoWatch.
type feedRequest struct {
	Group    cluster.GroupID
	From     Position // WatchNow asks only for the commit point: one batch without events
	Prefix   []byte
	KeysOnly bool
	Beat     time.Duration // a batch is sent this often, even without events
	Tell     cluster.LSN   // and as soon as this LSN is reached
}

// feedBatch holds the events of whole log entries.
type feedBatch struct {
	Epoch  cluster.Epoch   // of the sender, after it has read the entries
	At     Position        // after the entries
	Slots  cluster.SlotSet // with a commit point: those of the group, in the sender's view
	Events []Event
}

// The first byte of a frame that the watcher receives.
const (
	feedChanges uint8 = iota + 1
	feedGap
	feedFailed
)

const (
	// maxFeedEvents is more than one read of the log holds: many small entries, or a large one.
	maxFeedEvents = watchRead + 2*MaxBatchOps
	maxSlotsText  = cluster.NumSlots * len("16383,")
)

// position leaves the group out: a stream is about one group.
func (e *encoder) position(p Position) {
	e.u8(uint8(p.From))
	if p.From == WatchAfter {
		e.uvar(uint64(p.Version.Epoch()))
		e.uvar(uint64(p.Version.LSN()))
		e.uvar(uint64(min(p.Skip, math.MaxInt32)))
	}
}

func (d *decoder) position(g cluster.GroupID) Position {
	p := Position{From: WatchFrom(d.u8())}
	if p.From < WatchAfter {
		return p
	}
	p.Version = cluster.NewVersion(g, cluster.Epoch(d.uvar()), cluster.LSN(d.uvar()))
	skip := d.uvar()
	if p.Skip = int(skip); p.From > WatchAfter || skip > math.MaxInt32 {
		d.fail("bad position")
	}
	return p
}

func (r *feedRequest) encode() []byte {
	var e encoder
	e.id(r.Group)
	e.position(r.From)
	e.bytes(r.Prefix)
	e.bool(r.KeysOnly)
	e.uvar(uint64(r.Beat))
	e.uvar(uint64(r.Tell))
	return e.b
}

func decodeFeedRequest(msg []byte) (feedRequest, error) {
	d := decoder{b: msg}
	g := cluster.GroupID(d.id())
	r := feedRequest{Group: g, From: d.position(g), Prefix: bytes.Clone(d.bytes()),
		KeysOnly: d.bool(), Beat: time.Duration(d.uvar()), Tell: cluster.LSN(d.uvar())}
	if g.IsZero() || len(r.Prefix) > record.MaxKey || r.Beat < 0 {
		d.fail("group, prefix or beat of a watch")
	}
	return r, d.end()
}

func (b *feedBatch) encode() []byte {
	size := answerRoom
	for i := range b.Events {
		size += record.HeaderSize + len(b.Events[i].Key) + len(b.Events[i].Value)
	}
	e := encoder{b: make([]byte, 0, size)}
	e.u8(feedChanges)
	e.uvar(uint64(b.Epoch))
	e.position(b.At)
	e.str(b.Slots.String())
	e.uvar(uint64(len(b.Events)))
	for i := range b.Events {
		ev := &b.Events[i]
		e.position(ev.Next)
		e.bytes(ev.Key)
		e.bytes(ev.Value)
		e.uvar(uint64(ev.ExpiresAt))
		e.bool(ev.Deleted)
	}
	return e.b
}

// encodeFeedEnd returns the last frame of a feed. Only a gap ends the watch. After any other error
// the watcher asks again, so the text is enough.
func encodeFeedEnd(err error) []byte {
	var e encoder
	if gap, ok := errors.AsType[*GapError](err); ok {
		e.u8(feedGap)
		e.str(gap.Why)
	} else {
		e.u8(feedFailed)
		e.str(err.Error())
	}
	return e.b
}

// decodeFeedBatch returns a batch that shares no memory with msg, or the error that ended the feed.
func decodeFeedBatch(msg []byte, g cluster.GroupID) (feedBatch, error) {
	d := decoder{b: msg}
	if kind := d.u8(); kind != feedChanges {
		return feedBatch{}, d.feedEnd(kind)
	}
	b := feedBatch{Epoch: cluster.Epoch(d.uvar()), At: d.position(g)}
	b.Slots = d.slots()
	count := d.uvar()
	if b.At.From == WatchNow || count > maxFeedEvents {
		d.fail("position or number of events")
	}
	for ; count > 0 && d.err == nil; count-- {
		e := Event{Next: d.position(g), Key: bytes.Clone(d.bytes())}
		e.Value = append(e.Value, d.bytes()...)
		e.Version, e.ExpiresAt, e.Deleted = e.Next.Version, int64(d.uvar()), d.bool()
		if e.Next.From != WatchAfter || checkKey(e.Key) != nil {
			d.fail("bad event")
		}
		b.Events = append(b.Events, e)
	}
	return b, d.end()
}

func (d *decoder) feedEnd(kind uint8) error {
	if kind != feedGap && kind != feedFailed {
		d.fail("unknown kind of message")
	}
	text := d.str()
	switch {
	case d.end() != nil:
		return d.err
	case kind == feedGap:
		return &GapError{Why: text}
	}
	return errors.New(text)
}
