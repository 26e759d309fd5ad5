package table

import (
	"bytes"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/format"
)

// Predated has the migrations that a build's next write to a table outdates.
type Predated struct {
	Build string // as the roster names it
	Names []string
}

// PredatedTables maps each *Table of a node that has such migrations to its Predated.
type PredatedTables struct{ sync.Map }

// PredatedOn returns the migrations that this program's next write on a node outdates.
func (t *Table) PredatedOn(n *kv.Node) Predated {
	stored, _ := hook.Attached[PredatedTables](n).Load(t)
	p, _ := stored.(Predated)
	return p
}

// outdatedNote is the key of the note that a transaction has outdated the migrations of a table.
type outdatedNote struct{ *Table }

// outdateIfChanged calls OutdateMigrations if a write has changed the value of a record. old may be
// nil. A change of only its index keys or its expiry outdates nothing.
func (t *Table) outdateIfChanged(tx *kv.Tx, old, next *format.Record) error {
	if old != nil && bytes.Equal(old.Data, next.Data) {
		return nil
	}
	return t.OutdateMigrations(tx)
}

// OutdateMigrations marks the migrations of PredatedOn as outdated, if they have begun. Each
// transaction that changes or deletes a record must call it. An error is one of the store, and so
// fails the transaction by itself.
func (t *Table) OutdateMigrations(tx *kv.Tx) error {
	d := DoorOf(tx)
	p := t.PredatedOn(d.Node())
	if p.Names == nil || d.Notes().Get(outdatedNote{t}) != nil {
		return nil
	}
	all, err := t.Keys.ReadMigrations(tx)
	if err != nil {
		return UnlessGarbled(err)
	}
	for _, name := range p.Names {
		if all.HasBegun(name) || all.IsDone(name) {
			t.Keys.WriteOutdated(tx, &all, name, p.Build)
		}
	}
	d.Notes().Set(outdatedNote{t}, true)
	return nil
}
