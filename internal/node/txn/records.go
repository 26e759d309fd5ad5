package txn

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
)

// The values of the hidden records of a transaction are stored, so they must not change:
//
//	intent     1, ID, run, uint16 home slot, the finished records of its slot (record.Append)
//	intent     2, likewise, with one byte before each record: what it stands for (storedUses)
//	decision   1, ID, run, uvarint n, n × uint16: all slots with intents, in ascending order
//
// A run is its age (int64 time, uint64) and a uvarint number. Numbers are little endian. An intent
// has format 2 only if it needs that. The decision leaves out the intents of guards.
const (
	recordFormat = 1
	sharedFormat = 2
)

// storedUses are the meanings of the byte before a record. With Owns, the record is finished. With
// Adds, its value is what to add, in decimal. With Guards, only its key counts. Guards share their
// intent with nothing else.
var storedUses = [...]request.Use{request.Owns, request.Adds, request.Guards}

// held is a record of an intent.
type held struct {
	record.Record
	use request.Use
}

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

func (h intentHead) put(e *codec.Encoder, format uint8) {
	e.U8(format)
	e.ID(h.txn)
	request.PutRunID(e, h.run)
}

func readHead(d *codec.Decoder, newest uint8) (_ intentHead, format uint8) {
	if format = d.U8(); format < recordFormat || format > newest {
		d.Fail("unknown format of a transaction's record")
	}
	return intentHead{txn: d.ID(), run: request.ReadRunID(d)}, format
}

func encodeIntent(h intentHead, recs []held) []byte {
	size, format := 48, uint8(recordFormat)
	for i := range recs {
		size += 1 + recs[i].Size()
		if recs[i].use != request.Owns {
			format = sharedFormat
		}
	}
	e := codec.Encoder{B: make([]byte, 0, size)}
	h.put(&e, format)
	e.U16(uint16(h.home))
	for i := range recs {
		if format == sharedFormat {
			e.U8(uint8(slices.Index(storedUses[:], recs[i].use)))
		}
		e.B = record.Append(e.B, &recs[i].Record)
	}
	return e.B
}

// decodeIntent decodes the value of an intent. The records are parts of it.
func decodeIntent(slot cluster.Slot, value []byte) (h intentHead, recs []held, err error) {
	d := codec.Decoder{B: value}
	h, format := readHead(&d, sharedFormat)
	for h.home = readSlot(&d); len(d.B) > 0; {
		use := uint8(0)
		if format == sharedFormat {
			use = d.U8()
		}
		r, size, err := record.Decode(d.B)
		if err != nil || r.Slot != slot || cluster.KeySlot(r.Key) != slot ||
			int(use) >= len(storedUses) {
			d.Fail("a record of an intent")
			break
		}
		recs, d.B = append(recs, held{r, storedUses[use]}), d.B[size:]
	}
	return h, recs, d.End()
}

func (d *decision) record() record.Record {
	var e codec.Encoder
	d.intentHead.put(&e, recordFormat)
	putSlots(&e, d.slots)
	return record.Record{Slot: d.slot, Key: d.key(), Value: e.B}
}

func decodeDecision(p place, value []byte) (*decision, error) {
	d := codec.Decoder{B: value}
	head, _ := readHead(&d, recordFormat)
	dec := &decision{place: p, intentHead: head, slots: readSlots(&d)}
	dec.home = p.slot
	return dec, d.End()
}
