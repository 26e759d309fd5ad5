package wire

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// The protocols between nodes.
const (
	ProtoReplicate  transport.Protocol = "replicate"  // a replica's link: offers, answers, log
	ProtoCheckpoint transport.Protocol = "checkpoint" // shards of one round of an attempt
	ProtoRequest    transport.Protocol = "request"    // forwarded reads and writes
	ProtoWatch      transport.Protocol = "watch"      // a group's changes
)

// Kind is the first byte of a frame's head on a replication link.
type Kind uint8

// The kinds of messages, each with its sender.
const (
	KindOffer   Kind = iota + 1 // replica: what it has
	KindAnswer                  // primary: what it will send
	KindRefuse                  // primary: why it does not answer the offer
	KindLog                     // primary: entries of the log, in the body
	KindBeat                    // primary: its log's end and commit point
	KindBehind                  // primary: the log has lost what comes next; offer again
	KindAck                     // replica: how far its base has come
	KindProbe                   // replica: a KindAck that asks for a beat, for Stale reads
	KindHello                   // replica: only asks whether an offer would be accepted
	KindWelcome                 // primary: an offer would be accepted
	KindIndex                   // replica: the state of its key index
)

// Stamp binds a message to one attempt between two incarnations in one epoch. A message whose stamp
// is not that of its link is dropped and counted.
type Stamp struct {
	Group    cluster.GroupID
	Epoch    cluster.Epoch
	From, To cluster.Incarnation
	Attempt  replica.Attempt
}

// PutStamp encodes a stamp.
func PutStamp(e *codec.Encoder, s Stamp) {
	e.ID(s.Group)
	e.U64(uint64(s.Epoch))
	e.U64(uint64(s.From))
	e.U64(uint64(s.To))
	e.U64(uint64(s.Attempt))
}

// ReadStamp decodes a stamp.
func ReadStamp(d *codec.Decoder) Stamp {
	return Stamp{Group: d.ID(), Epoch: cluster.Epoch(d.U64()), From: cluster.Incarnation(d.U64()),
		To: cluster.Incarnation(d.U64()), Attempt: replica.Attempt(d.U64())}
}

// Offer tells what a replica has: its base, and its staging store if an earlier attempt of the same
// group left one.
type Offer struct {
	Stamp
	Member  cluster.MemberID
	HasBase bool // Base is of the group's history; if false, Base and Changed are empty
	Base    storage.Base
	Changed storage.ShardLSNs
	// Staging: there is a staging store, with this history and these positions.
	Staging   bool
	History   cluster.History
	Positions [cluster.NumShards]storage.StagePosition
	// Diverged has the keys that the staging store will revert, or is nil. It travels in the body
	// of the frame; see EncodeDivergence.
	Diverged *storage.Divergence
}

// Encode returns the head of a frame with the message.
func (o *Offer) Encode() []byte {
	var e codec.Encoder
	e.U8(uint8(KindOffer))
	PutStamp(&e, o.Stamp)
	e.Text(string(o.Member.Node))
	e.ID(o.Member.Store)
	e.Bool(o.HasBase)
	if o.HasBase {
		putHistory(&e, o.Base.History)
		e.U64(uint64(o.Base.LSN))
		for _, lsn := range o.Changed {
			e.Uvarint(uint64(lsn))
		}
	}
	e.Bool(o.Staging)
	if o.Staging {
		putHistory(&e, o.History)
		for _, p := range o.Positions {
			e.U8(uint8(p.Kind))
			e.Uvarint(uint64(p.LSN))
			e.Bool(p.Complete)
			e.Bytes(p.Token)
		}
	}
	return e.B
}

// DecodeOffer reads the message behind its kind.
func DecodeOffer(d *codec.Decoder) (*Offer, error) {
	o := &Offer{Stamp: ReadStamp(d)}
	o.Member = cluster.MemberID{Node: cluster.NodeID(d.Text()), Store: d.ID()}
	if o.HasBase = d.Bool(); o.HasBase {
		o.Base.History = readHistory(d)
		o.Base.LSN = cluster.LSN(d.U64())
		for i := range o.Changed {
			o.Changed[i] = cluster.LSN(d.Uvarint())
		}
	}
	if o.Staging = d.Bool(); o.Staging {
		o.History = readHistory(d)
		for i := range o.Positions {
			p := &o.Positions[i]
			if p.Kind = storage.StageKind(d.U8()); p.Kind > storage.StageFull {
				d.Fail("unknown kind of staging")
			}
			p.LSN, p.Complete = cluster.LSN(d.Uvarint()), d.Bool()
			p.Token = append([]byte(nil), d.Bytes()...)
		}
	}
	return o, d.End()
}

// Plan tells what the primary will do about one shard.
type Plan struct {
	Kind   storage.StageKind
	Stream bool        // the shard is streamed, from the start or from the token that was offered
	Resume bool        // it is streamed from that token on
	Above  cluster.LSN // delta: what the replica has already, up to this LSN
}

// Answer tells what the primary will send.
type Answer struct {
	Stamp
	History cluster.History
	InPlace bool        // only log, applied to the base itself; no staging store is used
	Keep    bool        // continue with the offered staging store; if false, begin a new one
	LogFrom cluster.LSN // if nothing is streamed: the log is sent from the entry after this one
	End     cluster.LSN // the log's end now
	Streams uint8       // number of checkpoint streams to open; 0: nothing is streamed
	Round   uint64      // the replica names it when it opens the streams
	Bytes   int64       // expected in this round; an estimate
	Entries int64
	Plans   [cluster.NumShards]Plan
	// Cache: the primary evicts, so its data fills any limit. It is sent only if it is set.
	Cache bool
	// Marks tell the age of the tombstones that are streamed. They are sent only if there are any,
	// after Cache.
	Marks storage.TimeMarks
}

// Encode returns the head of a frame with the message.
func (a *Answer) Encode() []byte {
	var e codec.Encoder
	e.U8(uint8(KindAnswer))
	PutStamp(&e, a.Stamp)
	putHistory(&e, a.History)
	e.Bool(a.InPlace)
	e.Bool(a.Keep)
	e.U64(uint64(a.LogFrom))
	e.U64(uint64(a.End))
	e.U8(a.Streams)
	e.U64(a.Round)
	e.Uvarint(uint64(max(a.Bytes, 0)))
	e.Uvarint(uint64(max(a.Entries, 0)))
	for _, p := range a.Plans {
		e.U8(uint8(p.Kind))
		e.Bool(p.Stream)
		e.Bool(p.Resume)
		e.Uvarint(uint64(p.Above))
	}
	if a.Cache || len(a.Marks) > 0 {
		e.Bool(a.Cache)
	}
	for _, m := range a.Marks {
		e.U64(uint64(m.LSN))
		e.U64(uint64(m.At))
	}
	return e.B
}

// DecodeAnswer reads the message behind its kind.
func DecodeAnswer(d *codec.Decoder) (*Answer, error) {
	a := &Answer{Stamp: ReadStamp(d), History: readHistory(d), InPlace: d.Bool(), Keep: d.Bool(),
		LogFrom: cluster.LSN(d.U64()), End: cluster.LSN(d.U64()), Streams: d.U8(), Round: d.U64(),
		Bytes: int64(d.Uvarint()), Entries: int64(d.Uvarint())}
	for i := range a.Plans {
		p := &a.Plans[i]
		if p.Kind = storage.StageKind(d.U8()); p.Kind > storage.StageFull {
			d.Fail("unknown kind of staging")
		}
		p.Stream = d.Bool()
		p.Resume = d.Bool()
		p.Above = cluster.LSN(d.Uvarint())
	}
	if len(d.B) > 0 {
		if a.Cache = d.Bool(); !a.Cache && len(d.B) == 0 {
			d.Fail("a flag that is not set")
		}
	}
	for len(d.B) > 0 && len(a.Marks) < storage.MaxTimeMarks {
		a.Marks = append(a.Marks, storage.TimeMark{LSN: cluster.LSN(d.U64()), At: int64(d.U64())})
	}
	if a.Bytes < 0 || a.Entries < 0 {
		d.Fail("negative size")
	}
	return a, d.End()
}

// Refusal tells why a primary does not answer an offer.
type Refusal struct {
	Stamp
	Code refuseCode
	Text string
}

type refuseCode uint8

// The reasons for a refusal.
const (
	RefuseNotPrimary refuseCode = iota + 1 // no longer, or not yet: look at the view and try again
	RefuseEpoch                            // another epoch
	RefuseNotMember                        // the primary's view does not list the replica (yet)
	refuseFault                            // the primary failed
)

// Encode returns the head of a frame with the message.
func (r *Refusal) Encode() []byte {
	var e codec.Encoder
	e.U8(uint8(KindRefuse))
	PutStamp(&e, r.Stamp)
	e.U8(uint8(r.Code))
	e.Text(r.Text)
	return e.B
}

// DecodeRefusal reads the message behind its kind.
func DecodeRefusal(d *codec.Decoder) (*Refusal, error) {
	r := &Refusal{Stamp: ReadStamp(d), Code: refuseCode(d.U8()), Text: d.Text()}
	return r, d.End()
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("the primary refused the offer: %s", r.Text)
}

// Beat is the head of KindBeat and KindLog. It tells how far the primary's log has come.
type Beat struct {
	Stamp
	End    cluster.LSN
	Commit cluster.LSN
	// Behind is the number of bytes of log between what was sent and the end. In a KindBeat it is
	// the number of bytes that wait for their turn (SyncBytesPerSecond).
	Behind int64
	// Echo is the number of the probe that this answers, or 0. The lease was valid after the probe
	// had been received.
	Echo uint64
	// View is the version of the view by which the primary serves.
	View uint64
	// KeepIndex says that scans use the primary's key index. It is sent only if it is set, after
	// View.
	KeepIndex bool
	// ServesAll says that no other group can have got a slot that View gives to this one. It shares
	// the byte of KeepIndex.
	ServesAll bool
}

// The flags of a Beat.
const (
	beatKeepIndex = 1 << iota
	beatServesAll
)

// Encode returns the head of a frame with the message.
func (m *Beat) Encode(kind Kind) []byte {
	e := codec.Encoder{B: make([]byte, 0, 96)}
	e.U8(uint8(kind))
	PutStamp(&e, m.Stamp)
	e.U64(uint64(m.End))
	e.U64(uint64(m.Commit))
	e.Uvarint(uint64(max(m.Behind, 0)))
	e.U64(m.Echo)
	flags := uint8(0)
	if m.KeepIndex {
		flags |= beatKeepIndex
	}
	if m.ServesAll {
		flags |= beatServesAll
	}
	if m.View != 0 || flags != 0 {
		e.U64(m.View)
	}
	if flags != 0 {
		e.U8(flags)
	}
	return e.B
}

// DecodeBeat reads the message behind its kind.
func DecodeBeat(d *codec.Decoder) (Beat, error) {
	m := Beat{Stamp: ReadStamp(d), End: cluster.LSN(d.U64()), Commit: cluster.LSN(d.U64()),
		Behind: int64(d.Uvarint()), Echo: d.U64()}
	if len(d.B) > 0 {
		m.View = d.U64()
	}
	if len(d.B) > 0 {
		flags := d.U8()
		m.KeepIndex, m.ServesAll = flags&beatKeepIndex != 0, flags&beatServesAll != 0
		if flags == 0 || flags > beatKeepIndex|beatServesAll {
			d.Fail("no flag, or an unknown one")
		}
	}
	return m, d.End()
}

// Ack is the head of KindAck and KindProbe. It tells how far the base of the replica has come,
// never how far a staging store has.
type Ack struct {
	Stamp
	LSN      cluster.LSN
	CaughtUp bool // the replica is Following, and may be taken into the in-sync set
	Probe    uint64
	// View is the version of a view that the replica knows. It is sent only if that view shows a
	// planned split.
	View uint64
}

// Encode returns the head of a frame with the message.
func (m *Ack) Encode(kind Kind) []byte {
	e := codec.Encoder{B: make([]byte, 0, 80)}
	e.U8(uint8(kind))
	PutStamp(&e, m.Stamp)
	e.U64(uint64(m.LSN))
	e.Bool(m.CaughtUp)
	e.U64(m.Probe)
	if m.View != 0 {
		e.U64(m.View)
	}
	return e.B
}

// DecodeAck reads the message behind its kind.
func DecodeAck(d *codec.Decoder) (Ack, error) {
	m := Ack{Stamp: ReadStamp(d), LSN: cluster.LSN(d.U64()), CaughtUp: d.Bool(), Probe: d.U64()}
	if len(d.B) > 0 {
		if m.View = d.U64(); m.View == 0 {
			d.Fail("a view that is none")
		}
	}
	return m, d.End()
}

// StampOnly returns the head of a message that has only a stamp.
func StampOnly(kind Kind, s Stamp) []byte {
	var e codec.Encoder
	e.U8(uint8(kind))
	PutStamp(&e, s)
	return e.B
}

// OpenStream is the first frame on a checkpoint stream, from the replica.
type OpenStream struct {
	Stamp
	Round uint64
	Index uint8
}

// Encode returns the head of a frame with the message.
func (o *OpenStream) Encode() []byte {
	var e codec.Encoder
	PutStamp(&e, o.Stamp)
	e.U64(o.Round)
	e.U8(o.Index)
	return e.B
}

// DecodeOpenStream reads the message, which has no kind.
func DecodeOpenStream(b []byte) (OpenStream, error) {
	d := codec.Decoder{B: b}
	o := OpenStream{Stamp: ReadStamp(&d), Round: d.U64(), Index: d.U8()}
	return o, d.End()
}

// IndexReport is the head of KindIndex.
type IndexReport struct {
	Stamp
	State storage.IndexState
	Done  uint64 // keys that a build has passed
}

// Encode returns the head of a frame with the message.
func (m *IndexReport) Encode() []byte {
	var e codec.Encoder
	e.U8(uint8(KindIndex))
	PutStamp(&e, m.Stamp)
	e.U8(uint8(m.State))
	e.Uvarint(m.Done)
	return e.B
}

// DecodeIndexReport reads the message behind its kind.
func DecodeIndexReport(d *codec.Decoder) (IndexReport, error) {
	m := IndexReport{Stamp: ReadStamp(d), State: storage.IndexState(d.U8()), Done: d.Uvarint()}
	if m.State > storage.IndexReady {
		d.Fail("unknown state of an index")
	}
	return m, d.End()
}
