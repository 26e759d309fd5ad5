package query

import "github.com/hessonite/kv/internal/table"

// This file keeps a loop over All from meeting a record again whose rank has changed. A plan that
// sorts, or looks for records without a key, reads them after some have been given. So does one
// that goes on in a later snapshot.

// givenIDs holds the IDs that a loop has got. A nil pointer notes none.
type givenIDs struct {
	ids  map[string]bool
	held int // bytes
	// isFrozen says that the host has no memory for further IDs.
	isFrozen bool
	last     int // the bytes of the last ID, as held counts them
}

func (g *givenIDs) has(id []byte) bool { return g != nil && g.ids[string(id)] }

// isFull reports whether the set may lack some.
func (g *givenIDs) isFull() bool { return g.held > MaxHeld || g.isFrozen }

func (g *givenIDs) add(id []byte) {
	if g == nil || g.isFull() {
		return
	}
	if g.ids == nil {
		g.ids = map[string]bool{}
	}
	g.ids[string(id)] = true
	g.last = len(id) + heldPerID
	g.held += g.last
}

// freeze makes the set take no further ID, and no longer counts the last one, which did not fit.
func (g *givenIDs) freeze() {
	g.isFrozen = true
	g.held -= g.last
	g.last = 0
}

// mayMeetAgain reports whether the plan reads records by other means than one walk of its order, so
// that it could meet one again which the loop's body has changed.
func (p *plan) mayMeetAgain() bool {
	o := &p.order
	isSorted := o.kind == byIndex || o.kind == byFunction
	return o.ranksChange() && (isSorted || o.takesFirst || p.races)
}

// beginTermsEarly keeps the records that a loop adds in a transaction from becoming candidates. A
// series of scans shows none of the writes since its first.
func (p *plan) beginTermsEarly() error {
	if p.given == nil || p.races || !table.DoorOf(p.r).IsLimited() {
		return nil // a race begins them anyway
	}
	return p.readTerms(termKeysPerRecord)
}

// stopAtLastKey ends the walk of the order at the last key that there is now. The marks must have
// been read before: a mark goes only after its record has entries.
func (p *plan) stopAtLastKey() error {
	o := &p.order
	isWalked := o.kind != byFunction && (o.kind != byID || o.index != nil)
	if !isWalked {
		return nil
	}
	last, err := o.span.Backwards().First(p.r, p.baseOf(o.index))
	if err != nil {
		return err
	}
	if last == "" {
		o.span = o.span.Nothing()
		return nil
	}
	o.span = o.span.UpTo(last)
	return nil
}
