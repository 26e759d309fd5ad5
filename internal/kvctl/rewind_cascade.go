package kvctl

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/kvctl/offline"
	"github.com/hessonite/kv/internal/rawtable"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file lets a rewind bring back what the deletion of a tenant's records has taken along,
// though the flags do not select it. An API key, say, has its hash as its ID, and only refers to
// the tenant.

// keysAtOnce is how many records one request looks for in the cluster.
const keysAtOnce = 200

// cascadePlan has the records outside the selection that are missing, and whose Cascade references
// lead, in the backup, to a record of the tenant that is missing too.
type cascadePlan struct {
	references []storedReference // those with Cascade
	// entries selects their index entries for the tenants' records. These show whether there is
	// anything to find, which spares most rewinds the copy of whole tables.
	entries admin.Query
	// parents has the keys of the tenants' missing records, and of all that lead to one, as far as
	// anything can refer to them.
	parents map[string]bool

	source  *offline.Selection // has records; nil if there is nothing to find
	records admin.Query
	missing map[string]bool // the keys that are to be written
	foreign []string        // those that are not, because they lie in another partition
}

// loadCascade returns the queries that the first reading of the backup must answer for the plan.
func (r *rewindJob) loadCascade(ctx context.Context) ([]admin.Query, error) {
	if r.tenants == nil {
		return nil, nil
	}
	all, err := r.client.references(ctx, r.console)
	p := &r.cascade
	p.references = slices.DeleteFunc(all, func(ref storedReference) bool { return !ref.Cascade })
	if err != nil || len(p.references) == 0 {
		return nil, err
	}
	p.parents, p.entries.KeysOnly = map[string]bool{}, true
	for _, ref := range p.references {
		for _, t := range r.tenants {
			for _, part := range t.parts {
				p.entries.Prefixes = append(p.entries.Prefixes,
					[]byte(ref.child.Entries(ref.Index)+ref.child.Stored(part)))
			}
		}
	}
	return []admin.Query{p.entries}, nil
}

// noteParent reports whether anything can refer to the record with a key.
func (p *cascadePlan) noteParent(key []byte) bool {
	table, _ := tableformat.Locate(key)
	is := slices.ContainsFunc(p.references,
		func(ref storedReference) bool { return ref.parent.Prefix == table.Prefix })
	if is {
		p.parents[string(key)] = true
	}
	return is
}

func (p *cascadePlan) close() {
	if p.source != nil {
		p.source.Close()
	}
}

// planCascade comes when the tenants' own records are compared.
func (r *rewindJob) planCascade(ctx context.Context, backup backupset.Set) error {
	p := &r.cascade
	if len(p.parents) == 0 {
		return nil
	}
	tables, err := r.tablesOutside(ctx)
	if err != nil || len(tables) == 0 {
		return err
	}
	p.records.Export = true
	for _, name := range tables {
		p.records.Prefixes = append(p.records.Prefixes, recordsOf(name, ""))
	}
	p.source = offline.Select(p.records)
	if err := p.source.ReadBackup(ctx, backup); err != nil {
		return err
	}
	keys, err := r.descendants(ctx)
	if err != nil {
		return err
	} else if keys, err = r.lacking(ctx, keys); err != nil {
		return err
	}
	p.missing = map[string]bool{}
	for _, key := range keys {
		if r.isForeign([]byte(key)) {
			p.foreign = append(p.foreign, key)
			continue
		}
		p.missing[key] = true
		row := r.plan.rowOf([]byte(key))
		row.add++
		row.cascaded++
		row.indexed = true
	}
	return nil
}

// tablesOutside returns the tables in which a missing parent has a child that is not selected, and
// all that refer to those, directly or through others.
func (r *rewindJob) tablesOutside(ctx context.Context) (tables []string, _ error) {
	p := &r.cascade
	add := func(name string) {
		if !slices.Contains(tables, name) {
			tables = append(tables, name)
		}
	}
	err := eachEntry(ctx, r.source, p.entries, func(e admin.Entry) error {
		for _, ref := range p.references {
			place, ok := bytes.CutPrefix(e.Key, []byte(ref.child.Entries(ref.Index)))
			parent, child := tableformat.ParsePlace(string(place))
			if ok && p.parents[string(ref.parent.Record(parent))] &&
				!r.selects(ref.child.Record(child)) {
				add(ref.Table)
			}
		}
		return nil
	})
	for i := 0; i < len(tables); i++ {
		for _, ref := range p.references {
			if ref.parent.Name() == tables[i] {
				add(ref.Table)
			}
		}
	}
	return tables, err
}

// descendants returns the keys of the records in the backup that are not selected, and lead to a
// missing parent. A child may sort before its parent, so it reads until it finds no new parent.
func (r *rewindJob) descendants(ctx context.Context) ([]string, error) {
	p, found := &r.cascade, map[string]bool{}
	for again := true; again; {
		again = false
		if err := eachEntry(ctx, p.source, p.records, func(e admin.Entry) error {
			if !found[string(e.Key)] && !r.selects(e.Key) && p.hasParentOf(e) {
				found[string(e.Key)] = true
				if !r.isForeign(e.Key) && p.noteParent(e.Key) {
					again = true
				}
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return slices.Sorted(maps.Keys(found)), nil
}

func (p *cascadePlan) hasParentOf(e admin.Entry) bool {
	table, _ := tableformat.Locate(e.Key)
	rec, err := rawtable.Decode(e.Key, e.Value)
	if err != nil {
		return false
	}
	for _, in := range rec.Indexed {
		for _, ref := range p.references {
			isKnown := func(id string) bool { return p.parents[string(ref.parent.Record(id))] }
			if ref.Is(table.Name(), e.Indexes[in.Number]) && slices.ContainsFunc(in.Keys, isKnown) {
				return true
			}
		}
	}
	return false
}

// isForeign reports whether a record lies in the partition of another tenant.
func (r *rewindJob) isForeign(key []byte) bool {
	table, _ := tableformat.Locate(key)
	tenant, _ := r.match(key)
	return table.Partitioned && tenant == nil
}

// lacking returns those of some keys that hold nothing in the cluster.
func (r *rewindJob) lacking(ctx context.Context, keys []string) (lacking []string, _ error) {
	for some := range slices.Chunk(keys, keysAtOnce) {
		q := admin.Query{KeysOnly: true}
		for _, key := range some {
			q.Prefixes = append(q.Prefixes, []byte(key))
		}
		entries, err := r.client.readAll(ctx, r.console, q)
		if err != nil {
			return nil, err
		}
		exists := map[string]bool{}
		for _, e := range entries {
			exists[string(e.Key)] = true
		}
		for _, key := range some {
			if !exists[key] {
				lacking = append(lacking, key)
			}
		}
	}
	return lacking, nil
}

// eachMissing calls f with the records that are to be written.
func (p *cascadePlan) eachMissing(ctx context.Context, f func(admin.Entry) error) error {
	if len(p.missing) == 0 {
		return nil
	}
	return eachEntry(ctx, p.source, p.records, func(e admin.Entry) error {
		if !p.missing[string(e.Key)] {
			return nil
		}
		return f(e)
	})
}

// eachEntry leaves out the entries that have expired by now.
func eachEntry(
	ctx context.Context, from *offline.Selection, q admin.Query, f func(admin.Entry) error,
) error {
	return from.Pages(ctx, q, time.Now(), func(page admin.Page) error {
		for _, e := range page.List {
			if err := f(e); err != nil {
				return err
			}
		}
		return nil
	})
}

// describeForeign names the records that only the operator can select.
func (r *rewindJob) describeForeign() []string {
	keys := r.cascade.foreign
	if keys == nil {
		return nil
	}
	var tables []string
	for _, key := range keys {
		table, _ := tableformat.Locate([]byte(key))
		tables = append(tables, plain(table.Name()))
	}
	return []string{fmt.Sprintf("Missing records that refer to the tenant's with Cascade, and "+
		"do not come back because they lie in other partitions: %d, in %s. To bring back the "+
		"first ones, add:", len(keys), strings.Join(slices.Compact(tables), ", ")),
		"  " + r.prefixFlags(keys[:min(len(keys), maxForeignNamed)])}
}

// maxForeignNamed keeps the flags short enough to paste.
const maxForeignNamed = 20
