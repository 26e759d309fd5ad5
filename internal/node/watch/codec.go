package watch

import (
	"bytes"
	"errors"
	"math"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage/record"
)

// feedRequest is the only frame that the watcher sends on a stream of ProtoWatch.
type feedRequest struct {
	Group    cluster.GroupID
	From     Position // FromNow asks only for the commit point: one batch without events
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

// The last byte of an event.
const (
	keySet uint8 = iota
	keyDeleted
	keyExpired
)

func changeOf(e *Event) uint8 {
	switch {
	case e.Expired:
		return keyExpired
	case e.Deleted:
		return keyDeleted
	}
	return keySet
}

const (
	// maxFeedEvents is more than one read of the log holds: many small entries, or a large one.
	maxFeedEvents = readBytes + 2*request.MaxBatchOps
	// batchHeadBytes is enough for what most batches have before their events.
	batchHeadBytes = 64
)

// putPosition leaves the group out: a stream is about one group.
func putPosition(e *codec.Encoder, p Position) {
	e.U8(uint8(p.From))
	if p.From == FromVersion {
		e.Uvarint(uint64(p.Version.Epoch()))
		e.Uvarint(uint64(p.Version.LSN()))
		e.Uvarint(uint64(min(p.Skip, math.MaxInt32)))
	}
}

func readPosition(d *codec.Decoder, g cluster.GroupID) Position {
	p := Position{From: From(d.U8())}
	if p.From < FromVersion {
		return p
	}
	p.Version = cluster.NewVersion(g, cluster.Epoch(d.Uvarint()), cluster.LSN(d.Uvarint()))
	skip := d.Uvarint()
	p.Skip = int(skip)
	if p.From > FromVersion || skip > math.MaxInt32 {
		d.Fail("bad position")
	}
	return p
}

func (r *feedRequest) encode() []byte {
	var e codec.Encoder
	e.ID(r.Group)
	putPosition(&e, r.From)
	e.Bytes(r.Prefix)
	e.Bool(r.KeysOnly)
	e.Uvarint(uint64(r.Beat))
	e.Uvarint(uint64(r.Tell))
	return e.B
}

func decodeFeedRequest(msg []byte) (feedRequest, error) {
	d := codec.Decoder{B: msg}
	g := cluster.GroupID(d.ID())
	r := feedRequest{Group: g, From: readPosition(&d, g), Prefix: bytes.Clone(d.Bytes()),
		KeysOnly: d.Bool(), Beat: time.Duration(d.Uvarint()), Tell: cluster.LSN(d.Uvarint())}
	if g.IsZero() || len(r.Prefix) > record.MaxKey || r.Beat < 0 {
		d.Fail("group, prefix or beat of a watch")
	}
	return r, d.End()
}

func (b *feedBatch) encode() []byte {
	size := batchHeadBytes
	for i := range b.Events {
		size += record.HeaderSize + len(b.Events[i].Key) + len(b.Events[i].Value)
	}
	e := codec.Encoder{B: make([]byte, 0, size)}
	e.U8(feedChanges)
	e.Uvarint(uint64(b.Epoch))
	putPosition(&e, b.At)
	e.Text(b.Slots.String())
	e.Uvarint(uint64(len(b.Events)))
	for i := range b.Events {
		ev := &b.Events[i]
		putPosition(&e, ev.Next)
		e.Bytes(ev.Key)
		e.Bytes(ev.Value)
		e.Uvarint(uint64(ev.ExpiresAt))
		e.U8(changeOf(ev))
	}
	return e.B
}

// encodeFeedEnd returns the last frame of a feed. Only a gap ends the watch. After any other error
// the watcher asks again, so the text is enough.
func encodeFeedEnd(err error) []byte {
	var e codec.Encoder
	if gap, ok := errors.AsType[*GapError](err); ok {
		e.U8(feedGap)
		e.Text(gap.Why)
	} else {
		e.U8(feedFailed)
		e.Text(err.Error())
	}
	return e.B
}

// decodeFeedBatch returns a batch that shares no memory with msg, or the error that ended the feed.
func decodeFeedBatch(msg []byte, g cluster.GroupID) (feedBatch, error) {
	d := codec.Decoder{B: msg}
	if kind := d.U8(); kind != feedChanges {
		return feedBatch{}, readFeedEnd(&d, kind)
	}
	b := feedBatch{Epoch: cluster.Epoch(d.Uvarint()), At: readPosition(&d, g)}
	b.Slots = wire.ReadSlots(&d)
	count := d.Uvarint()
	if b.At.From == FromNow || count > maxFeedEvents {
		d.Fail("position or number of events")
	}
	for ; count > 0 && d.Err == nil; count-- {
		e := Event{Next: readPosition(&d, g), Key: bytes.Clone(d.Bytes())}
		e.Value = append(e.Value, d.Bytes()...)
		e.Version, e.ExpiresAt = e.Next.Version, int64(d.Uvarint())
		change := d.U8()
		e.Deleted, e.Expired = change != keySet, change == keyExpired
		if change > keyExpired || e.Next.From != FromVersion || request.CheckKey(e.Key) != nil {
			d.Fail("bad event")
		}
		b.Events = append(b.Events, e)
	}
	return b, d.End()
}

func readFeedEnd(d *codec.Decoder, kind uint8) error {
	if kind != feedGap && kind != feedFailed {
		d.Fail("unknown kind of message")
	}
	text := d.Text()
	switch {
	case d.End() != nil:
		return d.Err
	case kind == feedGap:
		return &GapError{Why: text}
	}
	return errors.New(text)
}
