package codec

import "encoding/binary"

// TextUpTo is Text for a field of at most limit bytes.
func (d *Decoder) TextUpTo(limit int) string {
	b := d.Bytes()
	if len(b) > limit {
		d.Fail("text is too long")
		return ""
	}
	return string(b)
}

// Varint reads a signed number, as binary.AppendVarint writes it.
func (d *Decoder) Varint() int64 {
	v, n := binary.Varint(d.B)
	if n <= 0 {
		d.Fail("bad number")
		return 0
	}
	d.B = d.B[n:]
	return v
}
