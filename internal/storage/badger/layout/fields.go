package layout

import (
	"encoding/binary"
	"fmt"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// Decoder decodes the engine's own values. It keeps the first error, and decodes
// nothing after that.
type Decoder struct {
	Rest []byte
	Err  error
}

// Fail ends the decoding with an error.
func (d *Decoder) Fail(f string, args ...any) {
	if d.Err == nil {
		d.Err = fmt.Errorf(f, args...)
	}
	d.Rest = nil
}

// Byte decodes one byte.
func (d *Decoder) Byte() byte {
	if len(d.Rest) == 0 {
		d.Fail("cut short")
		return 0
	}
	v := d.Rest[0]
	d.Rest = d.Rest[1:]
	return v
}

// Format decodes a format byte, and fails unless it is MetaFormat.
func (d *Decoder) Format() {
	if v := d.Byte(); d.Err == nil && v != MetaFormat {
		d.Fail("format %d, this release knows %d", v, MetaFormat)
	}
}

// Uint decodes an unsigned varint.
func (d *Decoder) Uint() uint64 {
	v, n := binary.Uvarint(d.Rest)
	if n <= 0 {
		d.Fail("cut short")
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

func (d *Decoder) int() int64 {
	v, n := binary.Varint(d.Rest)
	if n <= 0 {
		d.Fail("cut short")
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

// Bytes decodes a length and as many bytes. They share the memory of the input.
func (d *Decoder) Bytes() []byte {
	n := d.Uint()
	if n > uint64(len(d.Rest)) {
		d.Fail("cut short")
		return nil
	}
	v := d.Rest[:n]
	d.Rest = d.Rest[n:]
	return v
}

// End returns the first error, if there was one, and names what was decoded.
func (d *Decoder) End(what string) error {
	if d.Err == nil && len(d.Rest) > 0 {
		d.Fail("%d bytes too many", len(d.Rest))
	}
	if d.Err != nil {
		return diskerr.Damaged("%s: %w", what, d.Err)
	}
	return nil
}
