package deploymodel

import (
	"fmt"
	"testing"
)

var kinds = map[string]Kind{"backfill": Backfill, "split": Split, "bonus": Bonus}

func TestMigrations(t *testing.T) {
	sizes := []story{{hosts: 1, records: 1}}
	if exploresAll() {
		sizes = []story{{hosts: 1, records: 2}, {hosts: 2, records: 2},
			{hosts: 3, records: 1, faults: true}}
	}
	for _, s := range sizes {
		s.decls = Programs()
		size := fmt.Sprintf(" with %d hosts and %d records", s.hosts, s.records)
		for name, kind := range kinds {
			s.kind = kind
			expect(t, name+size, newTableWorld(s))
		}
		s.kind, s.repeatable = Split, true
		expect(t, "repeatable split"+size, newTableWorld(s))
	}
}

func TestRestoresAndRewinds(t *testing.T) {
	for name, kind := range kinds {
		if kind != Backfill && !exploresAll() {
			continue
		}
		s := story{kind: kind, decls: Programs()[:4], hosts: 1, records: 1, rewinds: true}
		expect(t, name, newTableWorld(s))
	}
}

// A release that copies a field and clears it cannot be rolled back. It must still erase nothing.
func TestCopyAndClearInOneRelease(t *testing.T) {
	first := Programs()[0]
	both := Decl{Name: "r2 with both", Code: 2, Declares: 0b011}
	w := newTableWorld(story{kind: Split, decls: []Decl{first, both, both, both}, hosts: 1,
		records: 1, repeatable: true, unattended: true})
	w.save(first, 0, 1)
	expect(t, "split", w, "read", "no person", "remedy")

	// A single host keeps declaring its migrations, and may return to the release that only copies.
	w.story = new(*w.story)
	w.decls = []Decl{first, Programs()[1], both, both}
	expect(t, "split with a release between", w, "read", "no person", "remedy")
}

func TestUnfence(t *testing.T) {
	world := func(k Kind) tableWorld {
		return newTableWorld(
			story{kind: k, decls: Programs()[:4], hosts: 2, records: 1, unfences: true})
	}
	expect(t, "backfill", world(Backfill))
	expect(t, "bonus", world(Bonus))
	// Release 1 cannot read data that has moved, of which kvctl warns.
	expect(t, "split", world(Split), "read", "kept", "remedy")

	// Only a wrong answer erases that data.
	w := newTableWorld(story{kind: Split, decls: Programs()[:4], hosts: 1, records: 1,
		unfences: true, repeatable: true, unattended: true})
	expect(t, "repeatable split", w, "read", "no person", "remedy")
}
