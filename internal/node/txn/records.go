package txn

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/record"
)

// The values of the hidden records of a transaction are stored, so they must not change:
//
//	intent     1, ID, run, uint16 home slot, the finished records of its slot (record.Append)
//	decision   1, ID, run, uvarint n, n × uint16: all slots with intents, in ascending order
//
// A run is its age (int64 time, uint64) and a uvarint number. Numbers are little endian.
const recordFormat = 1

// place is where an intent or a decision is stored.
type place struct {
	slot cluster.Slot
	kind record.TxnKind
	n    uint16
}

func (p place) key() []byte { return record.TxnKey(p.slot, p.kind, p.n) }

func (p place) tombstone() record.Record {
	return record.Record{Slot: p.slot, Key: p.key(), Tombstone: true}
}

// intentHead is what all intents of a transaction have in common.
type intentHead struct {
	txn  record.ReceiptID
	run  request.RunID
	home cluster.Slot
}

func (h intentHead) put(e *codec.Encoder) {
	e.U8(recordFormat)
	e.ID(h.txn)
	request.PutRunID(e, h.run)
}

func readHead(d *codec.Decoder) intentHead {
	if d.U8() != recordFormat {
		d.Fail("unknown format of a transaction's record")
	}
	return intentHead{txn: d.ID(), run: request.ReadRunID(d)}
}

func encodeIntent(h intentHead, recs []record.Record) []byte {
	size := 48
	for i := range recs {
		size += recs[i].Size()
	}
	e := codec.Encoder{B: make([]byte, 0, size)}
	h.put(&e)
	e.U16(uint16(h.home))
	for i := range recs {
		e.B = record.Append(e.B, &recs[i])
	}
	return e.B
}

// decodeIntent decodes the value of an intent. The records are parts of it.
func decodeIntent(slot cluster.Slot, value []byte) (h intentHead, recs []record.Record, err error) {
	d := codec.Decoder{B: value}
	h = readHead(&d)
	for h.home = readSlot(&d); len(d.B) > 0; {
		r, size, err := record.Decode(d.B)
		if err != nil || r.Slot != slot || cluster.KeySlot(r.Key) != slot {
			d.Fail("a record of an intent")
			break
		}
		recs, d.B = append(recs, r), d.B[size:]
	}
	return h, recs, d.End()
}

func (d *decision) record() record.Record {
	var e codec.Encoder
	d.intentHead.put(&e)
	putSlots(&e, d.slots)
	return record.Record{Slot: d.slot, Key: d.key(), Value: e.B}
}

func decodeDecision(p place, value []byte) (*decision, error) {
	d := codec.Decoder{B: value}
	dec := &decision{place: p, intentHead: readHead(&d), slots: readSlots(&d)}
	dec.home = p.slot
	return dec, d.End()
}
