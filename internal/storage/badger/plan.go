package badger

import (
	"encoding/binary"
	"strings"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// plan says what an install does to the base. It is the last thing in a spool.
type plan struct {
	lsn     cluster.LSN
	history cluster.History
	shards  [cluster.NumShards]planShard
	log     []segment // records of all shards
}

type planShard struct {
	full    bool // nothing stays of the base's shard
	changed cluster.LSN
	horizon cluster.LSN
	logFrom int // the first segment in log that concerns the shard
	segs    []segment
}

func (p *plan) encode() ([]byte, error) {
	b := []byte{layout.MetaFormat}
	b = binary.AppendUvarint(b, uint64(p.lsn))
	h, err := p.history.AppendBinary(nil)
	if err != nil {
		return nil, err
	}
	b = binary.AppendUvarint(b, uint64(len(h)))
	b = append(b, h...)
	for i := range p.shards {
		sh := &p.shards[i]
		full := byte(0)
		if sh.full {
			full = 1
		}
		b = append(b, full)
		b = binary.AppendUvarint(b, uint64(sh.changed))
		b = binary.AppendUvarint(b, uint64(sh.horizon))
		b = binary.AppendUvarint(b, uint64(sh.logFrom))
		b = appendSegments(b, sh.segs)
	}
	return appendSegments(b, p.log), nil
}

func appendSegments(b []byte, segs []segment) []byte {
	b = binary.AppendUvarint(b, uint64(len(segs)))
	for _, s := range segs {
		b = binary.AppendUvarint(b, uint64(s.off))
		b = binary.AppendUvarint(b, uint64(s.size))
		b = binary.AppendUvarint(b, uint64(s.sum))
		b = binary.AppendUvarint(b, s.above)
	}
	return b
}

func decodePlan(b []byte) (*plan, error) {
	d := layout.Decoder{Rest: b}
	d.Format()
	p := &plan{lsn: cluster.LSN(d.Uint())}
	h, rest, err := cluster.DecodeHistory(d.Bytes())
	if err != nil || len(rest) > 0 {
		d.Fail("history: %v", err)
	}
	p.history = h
	for i := range p.shards {
		sh := &p.shards[i]
		sh.full = d.Byte() != 0
		sh.changed, sh.horizon = cluster.LSN(d.Uint()), cluster.LSN(d.Uint())
		sh.logFrom = int(d.Uint())
		sh.segs = decodeSegments(&d)
	}
	p.log = decodeSegments(&d)
	for i := range p.shards {
		if n := p.shards[i].logFrom; n < 0 || n > len(p.log) {
			d.Fail("shard %d takes the log from part %d of %d", i, n, len(p.log))
		}
	}
	return p, d.End("plan of an install")
}

func decodeSegments(d *layout.Decoder) []segment {
	n := d.Uint()
	if n > uint64(len(d.Rest))/4 {
		d.Fail("%d segments", n)
		return nil
	}
	segs := make([]segment, 0, n)
	for range n {
		segs = append(segs, segment{
			off: int64(d.Uint()), size: int64(d.Uint()), sum: uint32(d.Uint()), above: d.Uint(),
		})
	}
	return segs
}

// marker is the value of InstallKey while an install is being carried out. It says where the plan
// is.
type marker struct {
	spool string
	plan  segment
}

func (m *marker) encode() []byte {
	b := []byte{layout.MetaFormat}
	b = binary.AppendUvarint(b, uint64(len(m.spool)))
	b = append(b, m.spool...)
	return appendSegments(b, []segment{m.plan})
}

func decodeMarker(b []byte) (m marker, err error) {
	d := layout.Decoder{Rest: b}
	d.Format()
	m.spool = string(d.Bytes())
	segs := decodeSegments(&d)
	if len(segs) != 1 {
		d.Fail("%d plans", len(segs))
	}
	if err := d.End("marker of an install"); err != nil {
		return m, err
	}
	if _, n := datadir.ParseName(m.spool); n == 0 || !strings.HasPrefix(m.spool, datadir.SpoolPrefix) {
		return m, diskerr.Damaged("marker of an install that names %q", m.spool)
	}
	m.plan = segs[0]
	return m, nil
}
