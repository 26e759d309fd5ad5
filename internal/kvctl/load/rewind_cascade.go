package load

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
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/offline"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// This file lets a rewind bring back what the deletion of a tenant's records has taken along,
// though the flags do not select it. An API key, say, has its hash as its ID, and only refers to
// the tenant.

// keysAtOnce is how many records one request looks for in the cluster.
const keysAtOnce = 200

// cascadePlan has the records outside the selection that are missing, and whose Cascade references
// lead, in the backup, to a record of the tenant that is missing too.
type cascadePlan struct {
	references []data.StoredReference // those with Cascade
	// entries selects their index entries for the tenants' records. These show whether there is
	// anything to find, which spares most rewinds the copy of whole tables.
	entries admin.Query
	// parents has the keys of the tenants' missing records, and of all that lead to one, as far as
	// anything can refer to them.
	parents map[string]bool

	source  *offline.Selection // has records; nil if there is nothing to find
	records admin.Query
	// found has the records that lead to a missing parent in the backup, with their parents there.
	found lineage

	missing map[string]bool // the keys that are to be written
	foreign []string        // those that are not, because they lie in another partition
	// taken has the keys that hold records which no longer lead to a missing parent, as when
	// another tenant has registered a login again. withheld has the missing records that lead to
	// those.
	taken, withheld []string
}

// lineage has the keys of some records, each with those of its parents by Cascade.
type lineage map[string][]string

// below returns some keys, with those of all records that lead to one of them.
func (l lineage) below(keys []string) map[string]bool {
	children := map[string][]string{}
	for child, parents := range l {
		for _, parent := range parents {
			children[parent] = append(children[parent], child)
		}
	}
	all := map[string]bool{}
	for queue := slices.Clone(keys); len(queue) > 0; queue = queue[1:] {
		if !all[queue[0]] {
			all[queue[0]] = true
			queue = append(queue, children[queue[0]]...)
		}
	}
	return all
}

// loadCascade returns the queries that the first reading of the backup must answer for the plan.
func (r *rewindJob) loadCascade(ctx context.Context) ([]admin.Query, error) {
	if r.Tenants == nil {
		return nil, nil
	}
	all, err := data.ReadReferences(ctx, r.Console, r.client)
	if err != nil {
		return nil, err
	}
	p := &r.cascade
	p.references = slices.DeleteFunc(all, func(ref data.StoredReference) bool {
		return !ref.Cascade
	})
	if len(p.references) == 0 {
		return nil, nil
	}
	p.parents = map[string]bool{}
	p.entries.KeysOnly = true
	for _, ref := range p.references {
		for _, t := range r.Tenants {
			for _, part := range t.Parts {
				p.entries.Prefixes = append(p.entries.Prefixes,
					[]byte(ref.Child.Entries(ref.Index)+ref.Child.Stored(part)))
			}
		}
	}
	return []admin.Query{p.entries}, nil
}

// noteParent adds a record to the parents if anything can refer to it, and reports whether it has.
func (p *cascadePlan) noteParent(key []byte) bool {
	table, _ := format.Locate(key)
	is := slices.ContainsFunc(p.references,
		func(ref data.StoredReference) bool { return ref.Parent.Prefix == table.Prefix })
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

// planCascade finds the missing records outside the selection that the rewind brings back. The
// tenants' own records must have been compared, because that finds the missing parents.
func (r *rewindJob) planCascade(ctx context.Context, set backupset.Set) error {
	p := &r.cascade
	if len(p.parents) == 0 {
		return nil
	}
	tables, err := r.tablesOutside(ctx)
	if err != nil {
		return err
	}
	if len(tables) == 0 {
		return nil
	}
	p.records.Export = true
	for _, name := range tables {
		p.records.Prefixes = append(p.records.Prefixes, data.RecordsOf(name, ""))
	}
	p.source = offline.Select(p.records)
	if err := p.source.ReadBackup(ctx, set); err != nil {
		return err
	}
	if err := r.findDescendants(ctx); err != nil {
		return err
	}
	live, err := r.liveLineage(ctx)
	if err != nil {
		return err
	}
	taken, barred := p.takenIn(live)
	p.taken = taken
	p.missing = map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(p.found)) {
		if _, exists := live[key]; exists {
			continue
		}
		if barred[key] {
			p.withheld = append(p.withheld, key)
			continue
		}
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
			place, ok := bytes.CutPrefix(e.Key, []byte(ref.Child.Entries(ref.Index)))
			parent, child := format.ParsePlace(string(place))
			if ok && p.parents[string(ref.Parent.Record(parent))] &&
				!r.selects(ref.Child.Record(child)) {
				add(ref.Table)
			}
		}
		return nil
	})
	for i := 0; i < len(tables); i++ {
		for _, ref := range p.references {
			if ref.Parent.Name() == tables[i] {
				add(ref.Table)
			}
		}
	}
	return tables, err
}

// findDescendants finds the records in the backup that are not selected, and lead to a missing
// parent. A child may sort before its parent, so it reads until it finds no new parent.
func (r *rewindJob) findDescendants(ctx context.Context) error {
	p := &r.cascade
	p.found = lineage{}
	isParent := func(key string) bool { return p.parents[key] }
	for again := true; again; {
		again = false
		err := eachEntry(ctx, p.source, p.records, func(e admin.Entry) error {
			if p.found[string(e.Key)] != nil || r.selects(e.Key) {
				return nil
			}
			parents, _ := p.parentsOf(e)
			if !slices.ContainsFunc(parents, isParent) {
				return nil
			}
			p.found[string(e.Key)] = parents
			if !r.isForeign(e.Key) && p.noteParent(e.Key) {
				again = true
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// parentsOf returns the keys of the records to which one refers with Cascade. They may be outdated
// if a program without the reference has written it.
func (p *cascadePlan) parentsOf(e admin.Entry) (parents []string, outdated bool) {
	table, _ := format.Locate(e.Key)
	rec, err := rawtable.Decode(e.Key, e.Value)
	if err != nil {
		return nil, false
	}
	for _, in := range rec.Indexed {
		for _, ref := range p.references {
			if !ref.Is(table.Name(), e.Indexes[in.Number]) {
				continue
			}
			outdated = outdated || in.Marked
			for _, id := range in.Keys {
				parents = append(parents, string(ref.Parent.Record(id)))
			}
		}
	}
	return parents, outdated
}

// isForeign reports whether a record lies in the partition of another tenant.
func (r *rewindJob) isForeign(key []byte) bool {
	table, _ := format.Locate(key)
	tenant, _ := r.Match(key)
	return table.Partitioned && tenant == nil
}

// liveLineage returns those of the found records that the cluster has, with the parents that they
// are known to have there.
func (r *rewindJob) liveLineage(ctx context.Context) (lineage, error) {
	p := &r.cascade
	live := lineage{}
	note := func(page admin.Page) error {
		for _, e := range page.List {
			if p.found[string(e.Key)] == nil { // its ID only begins like one of them
				continue
			}
			parents, outdated := p.parentsOf(e)
			if outdated {
				parents = nil
			}
			live[string(e.Key)] = parents
		}
		return nil
	}
	for some := range slices.Chunk(slices.Sorted(maps.Keys(p.found)), keysAtOnce) {
		q := admin.Query{Export: true} // for the names of the indexes
		for _, key := range some {
			q.Prefixes = append(q.Prefixes, []byte(key))
		}
		err := r.client.Retry(ctx, r.Console, func(func()) error {
			return r.client.Pages(ctx, "read", q, note)
		})
		if err != nil {
			return nil, err
		}
	}
	return live, nil
}

// takenIn returns the live records that do not lead to a missing one of the tenant. The others may
// be from a rewind that has broken off. barred also has all records that lead to a taken one, even
// if they lead to the tenant too: they would fall to the new holder of the ID.
func (p *cascadePlan) takenIn(live lineage) (taken []string, barred map[string]bool) {
	if len(live) == 0 {
		return nil, nil
	}
	after := maps.Clone(p.found)
	maps.Copy(after, live)
	own := slices.DeleteFunc(slices.Collect(maps.Keys(p.parents)),
		func(key string) bool { return p.found[key] != nil })
	reached := after.below(own)
	taken = slices.DeleteFunc(slices.Sorted(maps.Keys(live)),
		func(key string) bool { return reached[key] })
	return taken, after.below(taken)
}

// recheckCascade leaves out what IDs that were taken since the plan now bar. The operator may have
// thought for long.
func (r *rewindJob) recheckCascade(ctx context.Context) error {
	live, err := r.liveLineage(ctx)
	if err != nil {
		return err
	}
	_, barred := r.cascade.takenIn(live)
	for _, key := range slices.Sorted(maps.Keys(barred)) {
		if r.cascade.missing[key] {
			delete(r.cascade.missing, key)
			r.loader.LeaveOut([]byte(key), "its ID, or that of a record which it leads to, was "+
				"taken after the plan")
		}
	}
	return nil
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

// eachEntry calls f with the entries of a query, but not with those that have expired by now.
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

// describeTaken names the records that only the operator can tell to be the tenant's.
func (r *rewindJob) describeTaken() (text []string) {
	list := func(keys []string, format string) {
		if len(keys) > 0 {
			text = append(text, fmt.Sprintf(format, len(keys)),
				"  "+r.prefixFlags(keys[:min(len(keys), maxNamed)]))
		}
	}
	list(r.cascade.taken, "Records that led to the tenant's with Cascade, and stay as they are "+
		"because they now lead elsewhere: %d. Their IDs may be another tenant's by now. To "+
		"overwrite the first ones all the same, add:")
	list(r.cascade.withheld, "Missing records that lead to those, and so do not come back: %d. To "+
		"bring back the first ones all the same, add:")
	return text
}

// describeForeign names the records that only the operator can select.
func (r *rewindJob) describeForeign() []string {
	keys := r.cascade.foreign
	if keys == nil {
		return nil
	}
	var tables []string
	for _, key := range keys {
		table, _ := format.Locate([]byte(key))
		tables = append(tables, console.Escape(table.Name()))
	}
	return []string{fmt.Sprintf("Missing records that refer to the tenant's with Cascade, and "+
		"do not come back because they lie in other partitions: %d, in %s. To bring back the "+
		"first ones, add:", len(keys), strings.Join(slices.Compact(tables), ", ")),
		"  " + r.prefixFlags(keys[:min(len(keys), maxNamed)])}
}

// maxNamed keeps the flags short enough to paste.
const maxNamed = 20
