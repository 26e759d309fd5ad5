package kvtable

// This file keeps a loop over All from meeting a record again whose rank its body has changed. A
// plan that sorts, or looks for records without a key, reads them after some have been given.

// givenIDs holds the IDs that a loop has got. A nil pointer notes none.
type givenIDs struct {
	ids  map[string]bool
	held int // bytes
}

func (g *givenIDs) has(id []byte) bool { return g != nil && g.ids[string(id)] }

// isFull reports whether the set may lack some.
func (g *givenIDs) isFull() bool { return g != nil && g.held > maxHeld }

func (g *givenIDs) add(id []byte) {
	if g != nil && !g.isFull() {
		g.ids[string(id)] = true
		g.held += len(id) + heldPerID
	}
}

// expectWrites makes the plan note the records that it gives, if they could come again.
func (p *plan) expectWrites() {
	o := &p.order
	if !o.repeats && !o.needsOnlyIDs() && (o.kind >= byIndex || p.races) {
		p.given = &givenIDs{ids: map[string]bool{}}
	}
}

// mayHaveForgotten reports whether the loop may have had a record that the plan has not noted, and
// have changed it. A snapshot shows no changes, and a transaction is too short for so many records.
func (p *plan) mayHaveForgotten() bool {
	_, inTx := p.r.(transaction)
	return p.given.isFull() && !inTx
}

// beginTermsEarly keeps the records that a loop adds in a transaction from becoming candidates. A
// series of scans shows none of the writes since its first.
func (p *plan) beginTermsEarly() error {
	if _, inTx := p.r.(transaction); !inTx || p.given == nil || p.races {
		return nil // a race begins them anyway
	}
	return p.readTerms(termKeysPerRecord)
}
