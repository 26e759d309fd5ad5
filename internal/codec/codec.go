package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrMalformed is matched by the error of every malformed message.
var ErrMalformed = errors.New("malformed message")

// Encoder appends the fields of a message. The zero value is ready.
type Encoder struct{ B []byte }

// U8 appends a byte.
func (e *Encoder) U8(v uint8) { e.B = append(e.B, v) }

// U16 appends two bytes.
func (e *Encoder) U16(v uint16) { e.B = binary.LittleEndian.AppendUint16(e.B, v) }

// U64 appends eight bytes.
func (e *Encoder) U64(v uint64) { e.B = binary.LittleEndian.AppendUint64(e.B, v) }

// Uvarint appends a number of variable length.
func (e *Encoder) Uvarint(v uint64) { e.B = binary.AppendUvarint(e.B, v) }

// ID appends 16 bytes.
func (e *Encoder) ID(v [16]byte) { e.B = append(e.B, v[:]...) }

// Bytes appends a length and that many bytes.
func (e *Encoder) Bytes(v []byte) { e.Uvarint(uint64(len(v))); e.B = append(e.B, v...) }

// Text is Bytes for a string.
func (e *Encoder) Text(v string) { e.Uvarint(uint64(len(v))); e.B = append(e.B, v...) }

// Bool appends 0 or 1.
func (e *Encoder) Bool(v bool) {
	if v {
		e.U8(1)
	} else {
		e.U8(0)
	}
}

// Decoder reads the fields of a message. After the first fault, every field reads as zero, and Err
// has the fault. The decoder never allocates more than the length of the message.
type Decoder struct {
	B   []byte
	Err error
}

// Fail marks the message as malformed. Only the first fault is kept.
func (d *Decoder) Fail(what string) {
	if d.Err == nil {
		d.Err = fmt.Errorf("%w: %s", ErrMalformed, what)
	}
	d.B = nil
}

const cutShort = "cut short"

// Take returns the next n bytes, as a part of the message.
func (d *Decoder) Take(n int) []byte {
	if n < 0 || len(d.B) < n {
		d.Fail(cutShort)
		return nil
	}
	v := d.B[:n:n] // an append to it must not overwrite what follows
	d.B = d.B[n:]
	return v
}

// U8 reads a byte.
func (d *Decoder) U8() (v uint8) {
	if len(d.B) == 0 {
		d.Fail(cutShort)
		return 0
	}
	v, d.B = d.B[0], d.B[1:]
	return v
}

// U16 reads two bytes.
func (d *Decoder) U16() (v uint16) {
	if len(d.B) < 2 {
		d.Fail(cutShort)
		return 0
	}
	v, d.B = binary.LittleEndian.Uint16(d.B), d.B[2:]
	return v
}

// U64 reads eight bytes.
func (d *Decoder) U64() (v uint64) {
	if len(d.B) < 8 {
		d.Fail(cutShort)
		return 0
	}
	v, d.B = binary.LittleEndian.Uint64(d.B), d.B[8:]
	return v
}

// Uvarint reads a number of variable length.
func (d *Decoder) Uvarint() uint64 {
	if b := d.B; len(b) > 0 && b[0] < 0x80 { // most numbers take one byte
		d.B = b[1:]
		return uint64(b[0])
	}
	v, n := binary.Uvarint(d.B)
	if n <= 0 {
		d.Fail("bad number")
		return 0
	}
	d.B = d.B[n:]
	return v
}

// ID reads 16 bytes.
func (d *Decoder) ID() (v [16]byte) {
	if len(d.B) < len(v) {
		d.Fail(cutShort)
		return v
	}
	v, d.B = [16]byte(d.B), d.B[len(v):]
	return v
}

// Bool reads 0 or 1.
func (d *Decoder) Bool() bool {
	switch d.U8() {
	case 0:
		return false
	case 1:
		return true
	}
	d.Fail("bad flag")
	return false
}

// Bytes returns a part of the message, not a copy.
func (d *Decoder) Bytes() []byte {
	n := d.Uvarint()
	if n > uint64(len(d.B)) {
		d.Fail("length beyond the end")
		return nil
	}
	return d.Take(int(n))
}

// Text is Bytes for a string. It returns a copy.
func (d *Decoder) Text() string { return string(d.Bytes()) }

// End returns the error of a message after its last field was read. Bytes that are left over are an
// error too.
func (d *Decoder) End() error {
	if d.Err == nil && len(d.B) != 0 {
		d.Fail(fmt.Sprintf("%d bytes too many", len(d.B)))
	}
	return d.Err
}
