package census

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Effort bounds what the measurement of one table reads.
type Effort struct {
	Count      int // keys that one call counts where they are stored
	Pages      int // of keys, which a walk through the slots reads
	PageSize   int
	Sample     int // records whose values are read, for the table and for each partition
	Partitions int // how many of the largest to name
}

// Thorough is for an operator who has asked. It finds the largest partitions of any table whose
// count is exact.
func Thorough() Effort {
	return Effort{Count: 1_000_000, Pages: 2048, PageSize: 512, Sample: 1000, Partitions: 5}
}

// Light is for a page. It names no partition, because such a name is the users' data.
func Light() Effort { return Effort{Count: 100_000, Pages: 32, PageSize: 512, Sample: 200} }

// sampleBytes ends a sample of long values early.
const sampleBytes = 4 << 20

// Tables measures the tables with these names, or all. It leaves out a table that has no keys.
func Tables(
	ctx context.Context, n *kv.Node, e Effort, names []string,
) (_ []admin.TableReport, err error) {
	if len(names) == 0 {
		if names, err = Names(ctx, n); err != nil {
			return nil, err
		}
	}
	all := []admin.TableReport{}
	for _, name := range names {
		if !format.IsName(name) {
			return nil, fmt.Errorf("%w: %.100q is no name of a table", kv.ErrInvalid, name)
		}
		t := table{ctx: ctx, n: n, Effort: e, report: admin.TableReport{Name: name},
			keys: format.Layout{Prefix: format.Root + name + "/"}}
		if exists, err := t.measure(); err != nil {
			return nil, fmt.Errorf("table %s: %w", name, err)
		} else if exists {
			all = append(all, t.report)
		}
	}
	return all, nil
}

// Names returns the names of all tables. It reads one key of each.
func Names(ctx context.Context, n *kv.Node) (names []string, _ error) {
	const root = format.Root
	for from := root; ; {
		key, err := firstKey(ctx, n, root, kv.Between([]byte(from), nil))
		if key == "" {
			return names, err
		}
		name, _, named := strings.Cut(key[len(root):], "/")
		from = key + "\x00"
		if named {
			from = root + name + string('/'+1)
		}
		if named && format.IsName(name) {
			names = append(names, name)
		}
	}
}

// firstKey returns "" if there is none.
func firstKey(ctx context.Context, n *kv.Node, prefix string, o ...kv.ScanOption) (string, error) {
	o = append(o, kv.Sorted(), kv.KeysOnly(), kv.Limit(1))
	for it, err := range n.Scan(ctx, []byte(prefix), o...) {
		return string(it.Key), err
	}
	return "", nil
}

// table is one measurement. It does not read through Node.Reader, which would wait for a
// transaction that is stuck.
type table struct {
	ctx context.Context
	n   *kv.Node
	Effort
	keys   format.Layout
	schema format.Schema
	report admin.TableReport
}

func (t *table) measure() (exists bool, _ error) {
	stored, err := t.n.Get(t.ctx, t.keys.AnySchema())
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return false, err
	}
	t.schema, err = format.DecodeSchema(stored)
	t.report.Unreadable = err != nil
	if some, err := firstKey(t.ctx, t.n, t.keys.Prefix); some == "" {
		return false, err
	}
	first, err := firstKey(t.ctx, t.n, t.keys.Records())
	if err != nil {
		return false, err
	}
	t.keys.Partitioned = t.schema.Partitioned ||
		keypart.IsTagged(strings.TrimPrefix(first, t.keys.Records()))
	t.report.Partitioned, t.report.Indexes = t.keys.Partitioned, []admin.IndexReport{}
	for _, x := range t.schema.Indexes {
		if err := t.addIndex(x); err != nil {
			return false, err
		}
	}
	return true, t.addSizes()
}

// isListed reports whether an operator is to see an index. The schema keeps a dropped one for good,
// so only its keys tell whether the drop is complete.
func (t *table) isListed(x format.Index) (bool, error) {
	if !x.Dropped {
		return true, nil
	}
	if t.schema.Named(format.NewWordsIndex(x.Name)).Kept() {
		return false, nil // it is the search's index of v0.7, and drop-index would take both
	}
	for _, prefix := range t.keys.PrefixesOf(x.Name) {
		key, err := firstKey(t.ctx, t.n, prefix)
		if err != nil || key != "" {
			return key != "", err
		}
	}
	return false, nil
}

func (t *table) addIndex(x format.Index) error {
	listed, err := t.isListed(x)
	if err != nil || !listed {
		return err
	}
	marks := []byte(t.keys.Marks(x.Name))
	waiting, err := t.n.Count(t.ctx, marks, kv.Between(append(marks, 0), nil),
		kv.Limit(admin.MaxWaiting))
	if err == nil && x.Built && !t.schema.Flags(x) { // queries go by this key, not by the schema
		if _, err = t.n.Get(t.ctx, t.keys.Built(x.Name)); errors.Is(err, kv.ErrNotFound) {
			x.Built, err = false, nil
		}
	}
	r := admin.IndexReport{Name: x.Name, Kind: "index", State: "ready", Waiting: waiting}
	search, isSearch := x.Search()
	switch {
	case x.Sum:
		r.Kind = "sum"
	case x.Unique:
		r.Kind = "unique"
	case isSearch:
		r.Name, r.Kind = search, "search"
	}
	switch {
	case x.Dropped:
		r.State = "being dropped"
	case !x.Built:
		r.State = "building"
	case x.Unique && !x.Claimed:
		r.State = "becoming unique"
	}
	t.report.Indexes = append(t.report.Indexes, r)
	return err
}

func (t *table) count(prefix string) (records int64, capped bool, _ error) {
	count, err := t.n.Count(t.ctx, []byte(prefix), kv.Limit(t.Count))
	return int64(count), count >= t.Count, err
}

func (t *table) addSizes() (err error) {
	r := &t.report
	if r.Records, r.RecordsEstimated, err = t.count(t.keys.Records()); err != nil {
		return err
	}
	if r.RecordsEstimated || r.Partitioned && t.Partitions > 0 {
		if err := t.walk(); err != nil {
			return err
		}
	}
	s, err := t.sample(t.keys.Records())
	// The sample may be all of one partition, so the large ones get their own.
	rest, inLargest := r.Records, int64(0)
	for i := 0; err == nil && i < len(r.Largest); i++ {
		p := &r.Largest[i]
		var own sample
		own, err = t.sample(p.Prefix)
		p.Bytes, p.BytesEstimated = own.scaled(p.Records), !own.whole
		rest, inLargest = rest-p.Records, inLargest+p.Bytes
	}
	if r.Bytes, r.BytesEstimated = s.bytes, !s.whole; r.BytesEstimated {
		r.Bytes = inLargest + s.scaled(max(rest, 0))
	}
	return err
}

// sample is the first records with a prefix, in the order of their slots.
type sample struct {
	records, bytes int64
	whole          bool // there are no others
}

func (s sample) scaled(records int64) int64 {
	if s.whole {
		return s.bytes
	}
	return int64(float64(s.bytes) / float64(s.records) * float64(records))
}

func (t *table) sample(prefix string) (s sample, _ error) {
	for it, err := range t.n.Scan(t.ctx, []byte(prefix), kv.Limit(t.Sample+1)) {
		if err != nil || s.records == int64(t.Sample) || s.bytes > sampleBytes {
			return s, err
		}
		s.records, s.bytes = s.records+1, s.bytes+int64(t.sizeOf(it))
	}
	s.whole = true
	return s, nil
}

// sizeOf returns the bytes of a record, and of the entries and claims that it lists.
func (t *table) sizeOf(it kv.Item) int {
	size := len(it.Key) + len(it.Value)
	r, err := t.keys.Decode(it)
	if err != nil {
		return size
	}
	for _, x := range t.schema.Indexes {
		if in := r.In(x.Number); in != nil && !x.Sum {
			for _, key := range in.Keys {
				size += len(t.keys.Entry(x.Name, key, r.ID))
				if in.Claimed {
					size += len(t.keys.Claim(x.Name, key)) + len(r.ID)
				}
			}
		}
	}
	return size
}
