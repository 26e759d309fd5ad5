package layout

import (
	"encoding/binary"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Watermark says that every record with an LSN above lsn was committed at a sequence number above
// seq. So a pass that looks for newer records can leave out entries by their sequence number,
// without reading their values.
type Watermark struct {
	LSN cluster.LSN
	Seq uint64
}

// MaxWatermarks is how many watermarks are kept. When there are more, every second one of the older
// half is dropped.
const MaxWatermarks = 128

// AddWatermark adds a watermark. After an install, LSNs may be lower than before. Watermarks at or
// above the new LSN then say less than the new watermark, and are dropped.
func AddWatermark(marks []Watermark, m Watermark) []Watermark {
	for len(marks) > 0 && marks[len(marks)-1].LSN >= m.LSN {
		marks = marks[:len(marks)-1]
	}
	marks = append(marks, m)
	if len(marks) > MaxWatermarks {
		kept := marks[:0]
		for i, m := range marks {
			if i >= MaxWatermarks/2 || i%2 == 0 {
				kept = append(kept, m)
			}
		}
		marks = kept
	}
	return marks
}

// SeqFloor returns a sequence number. All records above the LSN were committed above it.
func SeqFloor(marks []Watermark, above cluster.LSN) uint64 {
	i, found := slices.BinarySearchFunc(marks, above, func(m Watermark, lsn cluster.LSN) int {
		switch {
		case m.LSN < lsn:
			return -1
		case m.LSN > lsn:
			return 1
		}
		return 0
	})
	if found {
		return marks[i].Seq
	}
	if i == 0 {
		return 0
	}
	return marks[i-1].Seq
}

// AppendWatermarks appends the value of WatermarksKey to b.
func AppendWatermarks(b []byte, marks []Watermark) []byte {
	b = append(b, MetaFormat)
	b = binary.AppendUvarint(b, uint64(len(marks)))
	for _, m := range marks {
		b = binary.AppendUvarint(b, uint64(m.LSN))
		b = binary.AppendUvarint(b, m.Seq)
	}
	return b
}

// DecodeWatermarks decodes the value of WatermarksKey.
func DecodeWatermarks(b []byte) (marks []Watermark, err error) {
	d := Decoder{Rest: b}
	d.Format()
	n := d.Uint()
	if n > MaxWatermarks {
		d.Fail("%d marks", n)
		n = 0
	}
	for range n {
		marks = append(marks, Watermark{cluster.LSN(d.Uint()), d.Uint()})
	}
	return marks, d.End("marks")
}
