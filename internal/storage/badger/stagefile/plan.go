package stagefile

import (
	"encoding/binary"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Plan says what an install does to the base. It is the last thing in a spool.
type Plan struct {
	LSN     cluster.LSN
	History cluster.History
	Shards  [cluster.NumShards]PlanShard
	Log     []Segment // records of all shards
}

// PlanShard is what a plan says about one shard.
type PlanShard struct {
	Full    bool // nothing stays of the base's shard
	Changed cluster.LSN
	Horizon cluster.LSN
	LogFrom int // the first segment in log that concerns the shard
	Segs    []Segment
	// Diverged has keys (storage.EncodeKeys) that are removed from the base's shard first.
	Diverged []Segment
}

// revertFormat is the format of a plan with diverged keys, in which each shard ends with Diverged.
// Earlier releases refuse it. Any other plan has layout.MetaFormat, so that they can carry it out.
const revertFormat = 2

func (p *Plan) format() byte {
	for i := range p.Shards {
		if len(p.Shards[i].Diverged) > 0 {
			return revertFormat
		}
	}
	return layout.MetaFormat
}

// Encode returns the bytes that are stored.
func (p *Plan) Encode() ([]byte, error) {
	format := p.format()
	b := binary.AppendUvarint([]byte{format}, uint64(p.LSN))
	h, err := p.History.AppendBinary(nil)
	if err != nil {
		return nil, err
	}
	b = binary.AppendUvarint(b, uint64(len(h)))
	b = append(b, h...)
	for i := range p.Shards {
		sh := &p.Shards[i]
		full := byte(0)
		if sh.Full {
			full = 1
		}
		b = append(b, full)
		b = binary.AppendUvarint(b, uint64(sh.Changed))
		b = binary.AppendUvarint(b, uint64(sh.Horizon))
		b = binary.AppendUvarint(b, uint64(sh.LogFrom))
		b = appendSegments(b, sh.Segs)
		if format == revertFormat {
			b = appendSegments(b, sh.Diverged)
		}
	}
	return appendSegments(b, p.Log), nil
}

func appendSegments(b []byte, segs []Segment) []byte {
	b = binary.AppendUvarint(b, uint64(len(segs)))
	for _, s := range segs {
		b = binary.AppendUvarint(b, uint64(s.Offset))
		b = binary.AppendUvarint(b, uint64(s.Size))
		b = binary.AppendUvarint(b, uint64(s.Sum))
		b = binary.AppendUvarint(b, s.Above)
	}
	return b
}

// DecodePlan decodes a plan. Its errors match storage.ErrDamaged.
func DecodePlan(b []byte) (*Plan, error) {
	d := layout.Decoder{Rest: b}
	format := d.Byte()
	if format != layout.MetaFormat && format != revertFormat {
		d.Fail("format %d, this release knows up to %d", format, revertFormat)
	}
	p := &Plan{LSN: cluster.LSN(d.Uint())}
	h, rest, err := cluster.DecodeHistory(d.Bytes())
	if err != nil || len(rest) > 0 {
		d.Fail("history: %v", err)
	}
	p.History = h
	for i := range p.Shards {
		sh := &p.Shards[i]
		sh.Full = d.Byte() != 0
		sh.Changed, sh.Horizon = cluster.LSN(d.Uint()), cluster.LSN(d.Uint())
		sh.LogFrom = int(d.Uint())
		sh.Segs = decodeSegments(&d)
		if format == revertFormat {
			sh.Diverged = decodeSegments(&d)
		}
	}
	p.Log = decodeSegments(&d)
	if format != p.format() {
		d.Fail("format %d without diverged keys", format)
	}
	for i := range p.Shards {
		if n := p.Shards[i].LogFrom; n < 0 || n > len(p.Log) {
			d.Fail("shard %d takes the log from part %d of %d", i, n, len(p.Log))
		}
	}
	return p, d.End("plan of an install")
}

func decodeSegments(d *layout.Decoder) []Segment {
	n := d.Uint()
	if n > uint64(len(d.Rest))/4 {
		d.Fail("%d segments", n)
		return nil
	}
	segs := make([]Segment, 0, n)
	for range n {
		segs = append(segs, Segment{
			Offset: int64(d.Uint()), Size: int64(d.Uint()), Sum: uint32(d.Uint()), Above: d.Uint(),
		})
	}
	return segs
}

// Install is the value of InstallKey while an install is being carried out. It says where the plan
// is.
type Install struct {
	Spool string
	Plan  Segment
}

// Encode returns the bytes that are stored.
func (m *Install) Encode() []byte {
	b := []byte{layout.MetaFormat}
	b = binary.AppendUvarint(b, uint64(len(m.Spool)))
	b = append(b, m.Spool...)
	return appendSegments(b, []Segment{m.Plan})
}

// DecodeInstall decodes the value of layout.InstallKey.
func DecodeInstall(b []byte) (m Install, err error) {
	d := layout.Decoder{Rest: b}
	d.Format()
	m.Spool = string(d.Bytes())
	segs := decodeSegments(&d)
	if len(segs) != 1 {
		d.Fail("%d plans", len(segs))
	}
	if err := d.End("marker of an install"); err != nil {
		return m, err
	}
	if _, n := datadir.ParseName(m.Spool); n == 0 ||
		!strings.HasPrefix(m.Spool, datadir.SpoolPrefix) {
		return m, diskerr.Damaged("marker of an install that names %q", m.Spool)
	}
	m.Plan = segs[0]
	return m, nil
}
