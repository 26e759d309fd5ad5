package deploy

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file keeps a table's roster, which says which programs are running. Closing a node leaves
// its entry, because the process may be restarting. So an entry goes when its nodes have started
// another program, or have been silent for a minute beside one.
//
// Prepare first enters its program, and takes its node out of all other entries. Entries are
// renewed only while there are several, so a service with one program writes nothing. A node that
// finds its own entry half a minute old renews all, because the store may have been away. The
// roster is one key, so a transaction that relies on it conflicts with each arrival.

const (
	// LookEvery is how often a process looks at the roster.
	LookEvery = SilenceLimit / 4
	// SilenceLimit is after how long a silence a program counts as ended.
	SilenceLimit = format.SilenceLimit
	// maxNodes bounds an entry, because a worker has a new ID at each start.
	maxNodes = 64
)

type (
	roster      = format.Roster
	rosterEntry = format.Program
)

// notes is what a transaction has read about the programs of a table. It stores what is changed.
type notes struct {
	roster roster
	checks checks
	schema format.Schema // not to be changed
	now    time.Time
}

// readNotes reads a table's notes in one request. It also reports whether the roster is stored.
func readNotes(r kv.Reader, t *table.Table) (_ *notes, hasRoster bool, _ error) {
	key := t.Keys.Roster()
	stored, err := r.GetMany([][]byte{key, t.Keys.Checks(), t.Keys.SchemaBeside(key)})
	if err != nil {
		return nil, false, err
	}
	schema, err := t.ParseSchema(stored[2])
	if err != nil {
		return nil, false, err
	}
	found := &notes{
		roster: format.DecodeRoster(stored[0].Value),
		checks: format.DecodeChecks(stored[1].Value),
		schema: schema,
	}
	return found, stored[0].Exists(), nil
}

// editNotes is editNotesIn with a transaction of its own.
func editNotes(ctx context.Context, n *kv.Node, t *table.Table, edit func(*kv.Tx, *notes)) error {
	ctx, cancel := context.WithTimeout(ctx, steps.LeaseTime)
	defer cancel()
	return n.Transact(ctx, func(tx *kv.Tx) error {
		return editNotesIn(tx, n, t, func(all *notes) { edit(tx, all) })
	})
}

// editNotesIn brings the node's entries in the roster up to date, and lets edit change the notes.
// It does nothing in a table that was deleted under a running program, so that nothing comes back.
func editNotesIn(tx *kv.Tx, n *kv.Node, t *table.Table, edit func(*notes)) error {
	all, hasRoster, err := readNotes(tx, t)
	if err != nil {
		return err
	}
	// This follows the read. So it has each declaration that the node has entered by then.
	own, starting := UpkeepOf(n).entries(t.Name)
	mayBeDeleted := !hasRoster && all.schema.Format == 0 && !starting
	if mayBeDeleted {
		id, err := t.First(table.Peek(tx), table.Span{})
		if err != nil {
			return err
		}
		if id == "" {
			return nil
		}
	}
	rosterBefore := all.roster.Encode()
	checksBefore := all.checks.Encode()
	all.now = tx.Now().UTC()
	format.DropEndedNodes(n, &all.roster)
	all.updateRoster(n.Status().ID, own)
	edit(all)
	// On a full store, others must still see that this program runs.
	if value := all.roster.Encode(); !bytes.Equal(value, rosterBefore) {
		tx.Set(t.Keys.Roster(), value, kv.Reserved())
	}
	if value := all.checks.Encode(); !bytes.Equal(value, checksBefore) {
		tx.Set(t.Keys.Checks(), value, kv.Reserved())
	}
	return nil
}

// updateRoster notes that a node runs some programs and no others, and takes out those that have
// ended.
func (all *notes) updateRoster(node string, own []rosterEntry) {
	r := &all.roster
	if all.isRenewalOverdue(node, own) { // the store may have been away for the others too
		for i := range r.Programs {
			r.Programs[i].Seen = all.now
		}
	}
	for _, p := range own {
		all.addProgram(node, p)
	}
	var kept []rosterEntry
	for _, p := range r.Programs {
		isOwn := slices.ContainsFunc(own, p.Is)
		if !isOwn {
			p.Nodes = slices.DeleteFunc(p.Nodes, func(id string) bool { return id == node })
		}
		// A program that is alone does not renew its entry, so its silence says nothing.
		isSilent := len(r.Programs) > 1 && all.now.Sub(p.Seen) > SilenceLimit
		if isOwn || (len(p.Nodes) > 0 && !isSilent) {
			kept = append(kept, p)
		}
	}
	for i, p := range kept {
		if len(kept) > 1 && slices.ContainsFunc(own, p.Is) && all.now.Sub(p.Seen) >= LookEvery/2 {
			kept[i].Seen = all.now
		}
	}
	r.Programs = kept
}

// isRenewalOverdue reports whether a node that is in the roster is overdue itself. The limit is
// half of that for others, because they may have looked a while before it.
func (all *notes) isRenewalOverdue(node string, own []rosterEntry) bool {
	programs := all.roster.Programs
	if len(programs) <= 1 { // a program that is alone does not renew its entry
		return false
	}
	return slices.ContainsFunc(programs, func(p rosterEntry) bool {
		isListed := slices.Contains(p.Nodes, node) || slices.Contains(p.Nodes, "")
		return isListed && slices.ContainsFunc(own, p.Is) && all.now.Sub(p.Seen) > SilenceLimit/2
	})
}

// addProgram lists a node in the entry of a program, which it adds if there is none. In an entry
// that is full, the empty name stands for all further nodes.
func (all *notes) addProgram(node string, own rosterEntry) {
	r := &all.roster
	i := slices.IndexFunc(r.Programs, own.Is)
	if i < 0 {
		if len(r.Programs) == 1 { // it needs time to notice that it is no longer alone
			r.Programs[0].Seen = all.now
		}
		own.Seen = all.now
		i = len(r.Programs)
		r.Programs = append(r.Programs, own)
	}
	p := &r.Programs[i]
	switch {
	case slices.Contains(p.Nodes, node):
	case len(p.Nodes) < maxNodes:
		p.Nodes = append(p.Nodes, node)
	case !slices.Contains(p.Nodes, ""):
		p.Nodes = append(p.Nodes, "")
	}
}

// isInRoster reports whether a build of the checks is running by the roster.
func (all *notes) isInRoster(b build) bool {
	return slices.ContainsFunc(all.roster.Programs,
		func(p rosterEntry) bool { return p.Build().Is(b) })
}

// isShared reports whether another build that declares an index may be running.
func (all *notes) isShared(own build, index string) bool {
	return slices.ContainsFunc(all.roster.Programs,
		func(p rosterEntry) bool { return !p.Build().Is(own) && p.Build().Declares(index) })
}

// isDisputed is isShared, but leaves out the builds whose own checks want the same repair.
func (all *notes) isDisputed(own build, index, wants string) bool {
	for _, p := range all.roster.Programs {
		other := p.Build()
		agrees := slices.ContainsFunc(all.checks.Builds,
			func(b build) bool { return b.Is(other) && b.Checked.Wants[index] == wants })
		if !other.Is(own) && other.Declares(index) && !agrees {
			return true
		}
	}
	return false
}
