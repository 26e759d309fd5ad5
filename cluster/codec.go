package cluster

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"
)

// ErrFormat is matched by every decoding error. All of them match ErrInvalid too.
var ErrFormat = fmt.Errorf("%w encoding", ErrInvalid)

// The encodings of this package begin with one byte for the format version. The fields follow in
// order: numbers as uvarints, IDs as their 16 bytes, texts and lists with their length in front.
// Each value has exactly one encoding: lists that stand for maps are sorted, and a decoder accepts
// nothing else.
//
// Version 1 is the format of the first release. Version 2 adds one field to each former owner and
// to a release of slots: the LSN at which the group left the slots. It is used only where such an
// LSN is known. Version 3 adds splits and placement, and is likewise used only for values that
// have some of that. Version 4 has all fields of
// version 3, and adds the health of members and HostInfo.Preferred, again only where there is any.

const (
	formatVersion = 1
	formatEnds    = 2
	formatGrowth  = 3
	formatHealth  = 4
)

// formatOf returns the format version to write: the oldest one that can hold all the data.
func formatOf(ends, growth, health bool) byte {
	switch {
	case health:
		return formatHealth
	case growth:
		return formatGrowth
	case ends:
		return formatEnds
	}
	return formatVersion
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendMember(b []byte, m MemberID) []byte {
	return append(appendText(b, string(m.Node)), m.Store[:]...)
}

func appendSlots(b []byte, s SlotSet) []byte {
	b = binary.AppendUvarint(b, uint64(len(s.spans)))
	for _, r := range s.spans {
		b = binary.LittleEndian.AppendUint16(b, uint16(r.first))
		b = binary.LittleEndian.AppendUint16(b, uint16(r.last))
	}
	return b
}

// reader decodes fields. After the first fault all further fields read as zero, and err describes
// that fault. reader allocates no more than a small multiple of the bytes that are there, whatever
// lengths they announce.
type reader struct {
	b      []byte
	err    error
	ends   bool // the format includes the LSNs at which slots were left
	left   bool // at least one of these LSNs was not zero
	growth bool // the format is formatGrowth, or a later one
	health bool // the format is formatHealth
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: "+format, append([]any{ErrFormat}, args...)...)
	}
	r.b = nil
}

func (r *reader) take(n int) []byte {
	if n > len(r.b) {
		r.fail("cut off: %d bytes left, %d expected", len(r.b), n)
		return nil
	}
	p := r.b[:n]
	r.b = r.b[n:]
	return p
}

func (r *reader) byte() byte {
	if p := r.take(1); p != nil {
		return p[0]
	}
	return 0
}

func (r *reader) bool() bool {
	v := r.byte()
	if v > 1 {
		r.fail("%d is not a boolean", v)
	}
	return v == 1
}

func (r *reader) number() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 || n > 1 && r.b[n-1] == 0 { // cut off, too large, or not in its shortest form
		r.fail("no number where one is expected")
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) level() uint32 {
	v := r.number()
	if v > 1<<32-1 {
		r.fail("feature level %d", v)
	}
	return uint32(v)
}

func (r *reader) id() (id ID) {
	copy(id[:], r.take(len(id)))
	return id
}

func (r *reader) text(limit int) string {
	n := r.number()
	if n > uint64(limit) {
		r.fail("text of %d bytes, %d are the most", n, limit)
		return ""
	}
	s := string(r.take(int(n)))
	if !utf8.ValidString(s) {
		r.fail("text that is not UTF-8")
	}
	return s
}

// count reads the length of a list whose items take at least size bytes each.
func (r *reader) count(size int) int {
	n := r.number()
	if n > uint64(len(r.b)/size) {
		r.fail("list of %d items in %d bytes", n, len(r.b))
		return 0
	}
	return int(n)
}

func (r *reader) member() MemberID {
	return MemberID{Node: NodeID(r.text(MaxNodeID)), Store: StoreID(r.id())}
}

func (r *reader) slots() SlotSet {
	n := r.count(4)
	if n == 0 {
		return SlotSet{}
	}
	spans := make([]span, n)
	for i := range spans {
		p := r.take(4)
		s := span{Slot(binary.LittleEndian.Uint16(p)), Slot(binary.LittleEndian.Uint16(p[2:]))}
		if s.first > s.last || s.last >= NumSlots || i > 0 && int(s.first) <= int(spans[i-1].last)+1 {
			r.fail("slots %d to %d", s.first, s.last)
			return SlotSet{}
		}
		spans[i] = s
	}
	return SlotSet{spans: spans}
}

// version reads the format version.
func (r *reader) version() {
	v := r.byte()
	r.ends = v >= formatEnds
	r.growth = v >= formatGrowth
	r.health = v == formatHealth
	if v < formatVersion || v > formatHealth {
		r.fail("version %d of the format, this program knows 1 to %d", v, formatHealth)
	}
}

// leftAt reads the LSN at which slots were left, if the format includes it.
func (r *reader) leftAt() LSN {
	if !r.ends {
		return 0
	}
	lsn := LSN(r.number())
	r.left = r.left || lsn != 0
	return lsn
}

// end verifies that no bytes are left over, and that an older format would not have been enough.
func (r *reader) end() error {
	if r.err == nil && r.ends && !r.left && !r.growth {
		r.fail("version %d of the format without need", formatEnds)
	}
	if r.err == nil && len(r.b) > 0 {
		r.fail("%d bytes too many", len(r.b))
	}
	return r.err
}
