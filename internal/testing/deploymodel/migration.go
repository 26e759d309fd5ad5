package deploymodel

import "slices"

// Migrations is how many migrations a table can have. They are numbered in the order of
// declaration.
const Migrations = 3

// Decl is what a process declares about the migrations of a table.
type Decl struct {
	Name                       string
	Declares, Requires, Allows Set
	// Code is the release whose reads and writes the process has. The rules never look at it.
	Code int
}

// Names returns the migrations that the process names in any way.
func (d Decl) Names() Set { return d.Declares | d.Requires | d.Allows }

// Value is a record, together with what a migration derives from it in another table.
type Value struct{ Field, Copy, Bonus uint8 }

// Func is the function of a migration.
type Func struct {
	Apply      func(Value) Value
	Repeatable bool
}

// Marker is a record's dirty marker for one migration.
type Marker uint8

// The markers.
const (
	Clean   Marker = iota
	Due            // A process without the name has inserted the record, which gets its one call.
	Changed        // A process without the name has changed the record.
)

// Record is a stored record. Its place in the table is its ID.
type Record struct {
	Exists bool
	Value
	Markers [Migrations]Marker
}

// Table is all that is stored about a table and its migrations.
type Table struct {
	Records [2]Record
	// Passed has the migrations whose pass over the records has ended.
	Begun, Passed, Fenced Set
	// Overtaken has the migrations whose input a later migration or release may have cleared.
	Overtaken Set
	// A migration's pass has yet to meet the IDs from Next up to, but without, End.
	Next, End [Migrations]uint8
}

// Verdict is the answer to a start, a write or a step of a migration.
type Verdict string

// The verdicts. The text of each refusal or wait is its remedy.
const (
	OK        Verdict = ""
	Fenced    Verdict = "deploy a release that names it"
	NotDone   Verdict = "run the release that declares it"
	Stranger  Verdict = "stop the process that does not name it"
	Ambiguous Verdict = "kvctl migration repeat or accept"
)

// Empty reports whether the table has no record.
func (t *Table) Empty() bool { return !t.Records[0].Exists && !t.Records[1].Exists }

// Done is Migration.Done.
func (t *Table) Done(m int) bool {
	isMarked := t.Records[0].Markers[m] != Clean || t.Records[1].Markers[m] != Clean
	return t.Passed.Has(m) && !isMarked
}

// hasStranger reports whether a running process does not name a migration.
func hasStranger(m int, running []Decl) bool {
	return slices.ContainsFunc(running, func(d Decl) bool { return !d.Names().Has(m) })
}

// Start is Prepare. A refusal changes nothing, and returns the migration that it is about.
func (t *Table) Start(d Decl, running []Decl) (Verdict, int) {
	next := *t
	for m := range Migrations {
		if !d.Requires.Has(m) || next.Fenced.Has(m) {
			continue
		}
		switch {
		case hasStranger(m, running):
			return Stranger, m
		case t.Empty():
			next.Begun |= 1 << m
			next.endPass(m)
		case !t.Done(m):
			return NotDone, m
		}
		next.Fenced |= 1 << m
	}
	for m := range Migrations {
		if next.Fenced.Has(m) && !d.Names().Has(m) {
			return Fenced, m
		}
	}
	*t = next
	return OK, 0
}

// Write inserts or changes a record, or deletes it if v is nil.
func (t *Table) Write(d Decl, id int, v *Value) Verdict {
	record := &t.Records[id]
	if v == nil {
		*record = Record{}
		return OK
	}
	unnamed := t.Begun &^ d.Names()
	if unnamed&t.Fenced != 0 {
		return Fenced
	}
	for m := range Migrations {
		switch {
		case !unnamed.Has(m):
		case !record.Exists:
			record.Markers[m] = Due
		case record.Markers[m] == Clean:
			record.Markers[m] = Changed
		}
	}
	record.Exists, record.Value = true, *v
	return OK
}

// Work is one transaction of the first migration that d declares and that is not done. It returns
// that migration, or -1 if there is none. funcs has the function of each migration.
func (t *Table) Work(d Decl, funcs []Func, running []Decl) (Verdict, int) {
	m := 0
	for m < Migrations && (!d.Declares.Has(m) || t.Done(m)) {
		m++
	}
	switch {
	case m == Migrations:
		return OK, -1
	case hasStranger(m, running):
		return Stranger, m
	}
	defer t.noteOvertaken(d)
	switch {
	case !t.Begun.Has(m):
		t.beginPass(m)
		return OK, m
	case t.Next[m] < t.End[m]:
		id := int(t.Next[m])
		t.Next[m]++
		return t.call(d, id, m, funcs[m]), m
	}
	t.endPass(m)
	return t.catchUp(d, m, funcs[m]), m
}

// noteOvertaken stores which migrations d declares before one that has begun. A release that does
// not declare the later one could not tell that.
func (t *Table) noteOvertaken(d Decl) {
	begun := d.Declares & t.Begun
	for m := range Migrations {
		if begun.Has(m) && begun>>(m+1) != 0 {
			t.Overtaken |= 1 << m
		}
	}
}

// beginPass begins a migration. Its pass ends at the last record that exists now.
func (t *Table) beginPass(m int) {
	t.Begun |= 1 << m
	for id, record := range t.Records {
		if record.Exists {
			t.End[m] = uint8(id + 1)
		}
	}
}

func (t *Table) endPass(m int) {
	t.Passed |= 1 << m
	t.Next[m], t.End[m] = 0, 0
}

// catchUp clears the first marker that needs no decision of a person.
func (t *Table) catchUp(d Decl, m int, f Func) Verdict {
	// A later migration may have cleared the function's input.
	hasLater := t.Overtaken.Has(m) || (d.Declares&t.Begun)>>(m+1) != 0
	repeats := f.Repeatable && !hasLater
	verdict := OK
	for id, record := range t.Records {
		switch marker := record.Markers[m]; {
		case marker == Clean:
		case marker == Due || repeats || f.Apply(record.Value) == record.Value:
			return t.call(d, id, m, f)
		default:
			verdict = Ambiguous
		}
	}
	return verdict
}

// call gives the function a record. What the function changes is a write like any other.
func (t *Table) call(d Decl, id, m int, f Func) Verdict {
	record := &t.Records[id]
	record.Markers[m] = Clean
	v := f.Apply(record.Value)
	if !record.Exists || v == record.Value {
		return OK
	}
	return t.Write(d, id, &v)
}

// Resolve is kvctl migration repeat, or else accept.
func (t *Table) Resolve(m int, repeat bool) {
	resolved := Clean
	if repeat {
		resolved = Due
	}
	for id := range t.Records {
		if t.Records[id].Markers[m] == Changed {
			t.Records[id].Markers[m] = resolved
		}
	}
}

// Rewind is kvctl's rewind or import of one record, from an earlier state of the table. It reports
// whether kvctl accepts that.
func (t *Table) Rewind(id int, from Table) bool {
	if from.Begun != t.Begun || from.Passed != t.Passed || t.Begun != t.Passed {
		return false
	}
	for m, marker := range from.Records[id].Markers {
		if marker != Clean && t.Fenced.Has(m) {
			return false
		}
	}
	t.Records[id] = from.Records[id]
	return true
}

// Unfence is kvctl migration unfence. It reports false, and does nothing, while a running process
// requires the migration.
func (t *Table) Unfence(m int, running []Decl) bool {
	if slices.ContainsFunc(running, func(d Decl) bool { return d.Requires.Has(m) }) {
		return false
	}
	t.Overtaken |= t.Fenced & (1 << m)
	t.Fenced &^= 1 << m
	return true
}
