package cascade

import (
	"fmt"
	"iter"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file finds all that a deletion takes with it, within one transaction. It is the whole of
// Delete and DeleteMany, and each step of DeleteAll.
//
// A write reads its parent, and a deletion scans its children, both in the transaction. So if they
// race, one of them runs again. A record is only ever deleted together with all children that it
// has then, unless it is in a ring that no transaction can hold.
//
// The schema of the parents lists each reference, and a deletion reads that schema anyway. For a
// reference that the program does not declare, it goes by the index entries alone, and refuses if
// one leads outside the cascade. v0.7 drops the list whenever it writes a schema, so running
// programs restore it every 15 s.
//
// Delete and each step of DeleteAll gather one cascade, check it, and only then write. DeleteAll
// halves a step that has no room. If one record is still too much, it first walks the cascade
// without deleting, to find a Restrict from outside. It then goes down depth first: it deletes the
// record's children in steps of the same kind, and tries the record again. Each step reads the
// parents of its records up to a selected one, so a record that has moved stays. A child by
// Restrict goes along only if its own Cascade references lead to a selected record. A record in a
// ring is passed over, and goes with the ring's first record once their other children are gone.
// For a ring that is still too large, see ring.go.
//
// DeleteMany is one cascade too. Where a range for each record would leave fewer than 16 scans, it
// scans a reference's index once for each tenant, from the least ID to the greatest, and fetches
// only the children of its own records.

// parentsPerScan is how many records' children take one scan of a transaction. The marks of their
// index count as one more record.
const parentsPerScan = 4

// RecordID names a record among those of all tables.
type RecordID struct{ Table, ID string }

// cascade has the changes that go together. It writes nothing before it has found and checked them
// all, so a refusal leaves the transaction as it was.
type cascade struct {
	tx           *kv.Tx
	roots        *roots         // nil for Delete and DeleteMany
	isDeleteMany bool           // it may scan one range for the children of many records
	parts        []*cascadePart // the first is that of the table where it began
	picked       int            // how many records it began with
	updates      []update       // of the children that are detached
	// deadEnds has records of a ring whose every way to a root leads through this cascade.
	deadEnds map[RecordID]bool

	room, used cost
	levels     int    // how often it has turned to the children of what it had found
	newest     member // the record that it has found last
}

// cascadePart has the records of one table that are to be deleted.
type cascadePart struct {
	table   *table.Table
	schema  format.Schema
	links   []*table.Link
	records []*format.Record
	has     map[string]bool // their IDs
	// So many of the records have had their children sought, by Cascade and by Restrict.
	followed, checked int
}

// member is a record of a cascade.
type member struct {
	table *table.Table
	id    string
}

// cost is what a cascade takes of a transaction. A lookup is the search for the children of one
// record by one reference.
type cost struct{ writes, bytes, lookups int }

func newCascade(tx *kv.Tx, r *roots) *cascade {
	room := tx.Room()
	return &cascade{
		tx:    tx,
		roots: r,
		room:  cost{room.Writes, room.WriteBytes, parentsPerScan * room.Scans},
	}
}

// deleteWithCascade deletes one record and all that goes with it. It takes a copy of the record, so
// that the record of any other deletion stays on the stack.
func deleteWithCascade(tx *kv.Tx, t *table.Table, s format.Schema, rec format.Record) error {
	c := newCascade(tx, nil)
	if err := c.begin(t, s, []*format.Record{&rec}); err != nil {
		return err
	}
	return c.carryOut()
}

// begin gives the cascade its first records.
func (c *cascade) begin(t *table.Table, s format.Schema, records []*format.Record) error {
	if len(records) == 0 {
		return nil
	}
	part, err := c.addPart(t, s, records[0].ID)
	if err != nil {
		return err
	}
	c.picked = len(records)
	if len(part.links) == 0 { // nothing can join them, and they are known to fit
		part.records = records
		return nil
	}
	for _, rec := range records {
		if err := c.addTo(part, rec); err != nil {
			return err
		}
	}
	return nil
}

// carryOut completes the cascade, and writes it.
func (c *cascade) carryOut() error {
	if err := c.gather(); err != nil {
		return err
	}
	if err := c.planDetaching(); err != nil {
		return err
	}
	numbers, err := c.planNumbers()
	if err != nil {
		return err
	}
	if err := c.writeUpdates(); err != nil {
		return err
	}
	for _, w := range numbers {
		c.tx.Set(w.Key, w.Value, kv.Reserved()) // a full store must still delete
	}
	for _, part := range c.parts {
		part.table.Keys.DeleteMany(c.tx, part.schema, part.records)
	}
	return nil
}

// gather adds children until there are no more. It turns to Restrict only when Cascade yields
// nothing new, because a child that goes too protects nothing.
func (c *cascade) gather() error {
	for {
		before := c.newest
		for _, part := range c.parts {
			err := c.visitChildren(part, &part.followed, (*table.Link).Cascades, c.follow)
			if err != nil {
				return err
			}
		}
		for i := 0; i < len(c.parts) && c.newest == before; i++ {
			part := c.parts[i]
			err := c.visitChildren(part, &part.checked, (*table.Link).Restricts, c.restrict)
			if err != nil {
				return err
			}
		}
		if c.newest == before {
			return nil
		}
		c.levels++
	}
}

// children yields the children of some records. The caller expects to stop after want of them, or
// takes all if that is 0.
type children func(want int) iter.Seq2[table.Hit, error]

// visitChildren calls f for each selected link of a part, with the children of the part's records
// from *done on. It moves *done past those records.
func (c *cascade) visitChildren(
	part *cascadePart, done *int, which func(*table.Link) bool, f func(*table.Link, children) error,
) error {
	records := part.records[*done:]
	*done = len(part.records)
	if len(records) == 0 || !slices.ContainsFunc(part.links, which) {
		return nil
	}
	ids := make([]table.Key, len(records))
	for i, rec := range records {
		ids[i].Text = rec.ID
	}
	for _, l := range part.links {
		if !which(l) {
			continue
		}
		found, err := c.childrenOf(l, ids)
		if err != nil {
			return err
		}
		if err := f(l, found); err != nil {
			return err
		}
	}
	return nil
}

func (c *cascade) childrenOf(l *table.Link, parents []table.Key) (children, error) {
	if c.isDeleteMany {
		return c.childrenOfMany(l, parents)
	}
	in := l.ChildrenOf(parents)
	return func(want int) iter.Seq2[table.Hit, error] { return l.Walk(c.tx, in, want) }, nil
}

// follow adds the children by a Cascade reference.
func (c *cascade) follow(l *table.Link, found children) error {
	if c.roots.isOpenRing(l) {
		return c.followInRing(l, found)
	}
	for h, err := range found(c.roomFor(l.Child) + 1) {
		if err != nil {
			return err
		}
		if err := c.add(l.Child, h.Record); err != nil {
			return err
		}
	}
	return nil
}

// restrict refuses the children that the cascade lacks. A step of DeleteAll takes those along that
// a later step would delete anyway.
func (c *cascade) restrict(l *table.Link, found children) error {
	t := c.roots.mayDeleteIn(l.Child.Name)
	want := 1 // the first one decides
	if t != nil {
		want = c.roomFor(t) + 1
	} else if c.partOf(l.Child.Name) != nil {
		want = 0
	}
	var outsiders []*format.Record
	var parents []table.Key
	for h, err := range found(want) {
		if err != nil {
			return err
		}
		if c.has(RecordID{l.Child.Name, h.ID}) {
			continue
		}
		parent, _ := format.ParsePlace(h.Place)
		if t == nil {
			return l.Refusal(table.Key{Text: parent})
		}
		if len(outsiders) == want {
			return c.tooLarge()
		}
		s, err := t.ReadSchema(c.tx, t.Keys.Record(h.ID))
		if err != nil {
			return err
		}
		outsiders = append(outsiders, t.Slim(s, h.Record))
		parents = append(parents, table.Key{Text: parent})
	}
	if outsiders == nil {
		return nil
	}
	doomed, err := c.roots.doomed(c.tx, t, outsiders)
	if err != nil {
		return err
	}
	for i, rec := range outsiders {
		if !doomed[RecordID{t.Name, rec.ID}] {
			return l.Refusal(parents[i])
		}
		if c.roots.isOpenRing(l) {
			continue // if its way to a root leads through this cascade, follow takes it
		}
		if err := c.add(t, rec); err != nil {
			return err
		}
	}
	return nil
}

// partOf returns the part of the table with a name, or nil.
func (c *cascade) partOf(name string) *cascadePart {
	for _, part := range c.parts {
		if part.table.Name == name {
			return part
		}
	}
	return nil
}

func (c *cascade) has(rec RecordID) bool {
	part := c.partOf(rec.Table)
	return part != nil && part.has[rec.ID]
}

func (c *cascade) addPart(t *table.Table, s format.Schema, id string) (*cascadePart, error) {
	links, err := t.LinksIn(c.tx, s, id)
	if err != nil {
		return nil, err
	}
	part := &cascadePart{table: t, schema: s, links: links}
	c.parts = append(c.parts, part)
	c.used.lookups += len(links) // for their marks
	return part, nil
}

// add puts a record into the part of its table, unless it is there. It keeps only as much of the
// record as the deletion needs.
func (c *cascade) add(t *table.Table, rec *format.Record) error {
	part := c.partOf(t.Name)
	if part != nil && part.has[rec.ID] {
		return nil
	}
	if part == nil {
		s, err := t.ReadSchema(c.tx, t.Keys.Record(rec.ID))
		if err != nil {
			return err
		}
		part, err = c.addPart(t, s, rec.ID)
		if err != nil {
			return err
		}
	}
	if c.roots != nil && c.roots.table.Name == t.Name { // only a query may need the value
		return c.addTo(part, t.Slim(part.schema, rec))
	}
	return c.addTo(part, &format.Record{ID: rec.ID, Indexed: rec.Indexed, Markers: rec.Markers})
}

func (c *cascade) addTo(part *cascadePart, rec *format.Record) error {
	if part.has == nil {
		part.has = map[string]bool{}
	}
	part.has[rec.ID] = true
	part.records = append(part.records, rec)
	writes, bytes := rec.CostOfDeletion(part.schema)
	if err := c.spend(cost{writes, bytes, len(part.links)}); err != nil {
		return err
	}
	c.newest = member{part.table, rec.ID}
	return nil
}

// spend adds to the cost of the cascade, and fails if that is beyond its room. It fails before the
// transaction would, which then could not go on.
func (c *cascade) spend(more cost) error {
	c.used.writes += more.writes
	c.used.bytes += more.bytes
	c.used.lookups += more.lookups
	if c.used.writes > c.room.writes || c.used.bytes > c.room.bytes ||
		c.used.lookups > c.room.lookups {
		return c.tooLarge()
	}
	return nil
}

// roomFor returns how many more records of a table fit, at most.
func (c *cascade) roomFor(t *table.Table) int {
	room := (c.room.writes - c.used.writes) / 2 // a child has an entry
	if len(t.Referrers) > 0 {
		room = min(room, (c.room.lookups-c.used.lookups)/len(t.Referrers))
	}
	return max(room, 0)
}

// shareUsed returns how near the cascade has come to the limits of its transaction, from 0 to 1.
func (c *cascade) shareUsed() float64 {
	share := func(used, room int) float64 { return float64(used) / float64(max(room, 1)) }
	return max(share(c.used.writes, c.room.writes), share(c.used.bytes, c.room.bytes),
		share(c.used.lookups, c.room.lookups))
}

func (c *cascade) tooLarge() error {
	if len(c.parts) == 0 {
		return fmt.Errorf("%w: the records to detach do not fit into a transaction", kv.ErrTooLarge)
	}
	first := c.parts[0]
	if c.isDeleteMany {
		return fmt.Errorf("%w: the records that DeleteMany would delete from %s, with their "+
			"cascade, need more writes or scans than this transaction has left; give it fewer, "+
			"or those of one tenant, or call DeleteAll, which works in steps",
			kv.ErrTooLarge, first.table.Title())
	}
	advice := "DeleteMany needs fewer scans, and DeleteAll works in steps"
	if c.roots != nil {
		advice = "delete some of the records that refer to it first"
	}
	return fmt.Errorf("%w: the deletion of record %.200s of %s has more references to follow than "+
		"this transaction has room for; %s", kv.ErrTooLarge,
		table.Key{Text: first.records[0].ID}.Quoted(), first.table.Title(), advice)
}

// planNumbers returns the writes that the deletions need in the sequences of their tables.
func (c *cascade) planNumbers() (all []table.RawWrite, _ error) {
	for _, part := range c.parts {
		for _, last := range part.table.Sequences {
			sequence := &table.Sequence{Table: part.table, Numbers: last}
			writes, err := sequence.RaiseLast(c.tx, part.records)
			if err != nil {
				return nil, err
			}
			all = append(all, writes...)
		}
	}
	for _, w := range all {
		if err := c.spend(cost{writes: 1, bytes: len(w.Key) + len(w.Value)}); err != nil {
			return nil, err
		}
	}
	return all, nil
}
