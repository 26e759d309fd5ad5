package request

import (
	"bytes"
	"crypto/sha256"
	"hash"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// Limits of one ReadSet, besides MaxManyKeys.
const (
	MaxSpans     = 256
	MaxPageItems = 256
)

// ReadSet is what a run has read from a replica. The primary adopts it: it reads the same, and
// compares the digests.
type ReadSet struct {
	Keys   []storage.Key
	Digest Digest // of the items of Keys
	Pages  []Page
}

// Span is the keys of a range in some slots.
type Span struct {
	storage.Range
	Slots cluster.SlotSet
}

// Page says that a span has held Count entries, and no more.
type Page struct {
	Span
	Reverse, KeysOnly bool
	Count             int
	Digest            Digest
}

// IsEmpty reports whether the set has no reads.
func (s *ReadSet) IsEmpty() bool { return len(s.Keys)+len(s.Pages) == 0 }

// Digest stands for a sequence of items. Users choose keys and values, so it is a cryptographic
// hash: a collision would be a lost update. It covers the values too, so that no write builds on
// what a damaged replica has returned.
type Digest [16]byte

// Digester makes a Digest. The zero value is ready.
type Digester struct {
	h    hash.Hash
	head codec.Encoder
}

// Add adds items.
func (d *Digester) Add(items []Item) {
	if d.h == nil {
		d.h = sha256.New()
	}
	for i := range items {
		it, e := &items[i], &d.head
		e.B = e.B[:0]
		e.Bytes(it.Key)
		wire.PutVersion(e, it.Version)
		e.U64(uint64(it.ExpiresAt))
		e.Uvarint(uint64(len(it.Value)))
		d.h.Write(e.B)
		d.h.Write(it.Value)
	}
}

// Take returns the digest of the items so far, and begins anew.
func (d *Digester) Take() (sum Digest) {
	d.Add(nil)
	d.head.B = d.h.Sum(d.head.B[:0])
	copy(sum[:], d.head.B)
	d.h.Reset()
	return sum
}

func putReadSet(e *codec.Encoder, s *ReadSet) {
	PutAnyKeys(e, s.Keys)
	e.ID(s.Digest)
	e.Uvarint(uint64(len(s.Pages)))
	for i := range s.Pages {
		p := &s.Pages[i]
		PutSpan(e, &p.Span)
		e.Bool(p.Reverse)
		e.Bool(p.KeysOnly)
		e.Uvarint(uint64(p.Count))
		e.ID(p.Digest)
	}
}

func readReadSet(d *codec.Decoder) *ReadSet {
	s := &ReadSet{Keys: ReadAnyKeys(d), Digest: d.ID()}
	for n := ReadCount(d, MaxSpans); n > 0 && d.Err == nil; n-- {
		s.Pages = append(s.Pages, Page{Span: ReadSpan(d), Reverse: d.Bool(), KeysOnly: d.Bool(),
			Count: ReadCount(d, MaxPageItems), Digest: d.ID()})
	}
	return s
}

// PutAnyKeys is PutKeys for a list that may be empty.
func PutAnyKeys(e *codec.Encoder, keys []storage.Key) {
	e.Bool(len(keys) > 0)
	if len(keys) > 0 {
		PutKeys(e, keys)
	}
}

// ReadAnyKeys is ReadKeys for a list that may be empty.
func ReadAnyKeys(d *codec.Decoder) []storage.Key {
	if !d.Bool() {
		return nil
	}
	return ReadKeys(d)
}

// ReadCount decodes a number from 0 to most.
func ReadCount(d *codec.Decoder, most int) int {
	n := d.Uvarint()
	if n > uint64(most) {
		d.Fail("a number out of range")
		return 0
	}
	return int(n)
}

// PutSpan encodes a Span.
func PutSpan(e *codec.Encoder, s *Span) {
	e.Text(s.Slots.String())
	e.Bytes(s.Prefix)
	e.Bytes(s.From)
	e.Bool(s.To != nil)
	if s.To != nil {
		e.Bytes(s.To)
	}
}

// ReadSpan decodes a Span. It has at least one slot.
func ReadSpan(d *codec.Decoder) (s Span) {
	s.Slots = wire.ReadSlots(d)
	s.Range = storage.PrefixRange(bytes.Clone(d.Bytes())).Between(bytes.Clone(d.Bytes()), nil)
	if d.Bool() {
		s.Range = s.Between(nil, append([]byte{}, d.Bytes()...))
	}
	// A bound that follows a key is one byte longer.
	if s.Slots.IsEmpty() || max(len(s.Prefix), len(s.From), len(s.To)) > record.MaxKey+1 {
		d.Fail("a range of keys")
	}
	return s
}
