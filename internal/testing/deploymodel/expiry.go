package deploymodel

import "slices"

// Time counts half days, from the moment in the field that Expires reads.
const (
	// Grace is the least time that a record has left when its expiry is shortened.
	Grace = 2
	// Never is the expiry of a record that does not expire.
	Never = 99
)

// Policy is what a process declares about expiry.
type Policy struct {
	Name    string
	Version uint8
	// Keep is the result of Expires. It is 0 if the process has no Expires.
	Keep uint8
	// NewField says that Expires reads a new field, and returns "never" for a record without it.
	NewField bool
	// Tool says that the program is not the service. The rules never look at it.
	Tool bool
}

// Rank orders declarations. Within one version, the declaration with Expires is the higher.
func (p Policy) Rank() uint8 { return 2*p.Version + min(p.Keep, 1) }

// Expiry returns the expiry that the process would give a record.
func (p Policy) Expiry(t Token) uint8 {
	if p.Keep == 0 || p.NewField && !t.HasNewField {
		return Never
	}
	return p.Keep
}

// Token is a record that may expire. It is gone once its Age reaches its Expiry.
type Token struct {
	Exists, HasNewField bool
	Age, Expiry         uint8
	// Rank is that of the declaration which gave the record its expiry.
	Rank uint8
}

// Expiring is a table with one record. One is enough, because the rules treat each by itself.
type Expiring struct {
	Token
	// Ranks has a bit for each rank that the table has had.
	Ranks uint8
}

func (e *Expiring) hasHad(rank uint8) bool { return e.Ranks>>rank&1 != 0 }

// OnlyReads reports whether a process may only read and delete: it has no Expires, and the table
// has had a higher rank, and never its own.
func (e *Expiring) OnlyReads(p Policy) bool {
	return p.Keep == 0 && e.Ranks>>(p.Rank()+1) != 0 && !e.hasHad(p.Rank())
}

// Start is Prepare, and reports whether the start is accepted. A refusal says to raise
// ExpiresVersion.
func (e *Expiring) Start(p Policy) bool {
	if e.OnlyReads(p) {
		return true
	}
	addsExpires := p.Keep > 0 && e.hasHad(p.Rank()-1) && !e.hasHad(p.Rank())
	if addsExpires && e.Exists {
		return false
	}
	e.Ranks |= 1 << p.Rank()
	return true
}

// Write stores the record, and reports whether the process may. With renew, it sets the field that
// Expires reads to the present.
func (e *Expiring) Write(p Policy, renew bool) bool {
	switch {
	case e.OnlyReads(p):
		return false
	case renew:
		e.Token = Token{Exists: true, HasNewField: p.NewField, Rank: p.Rank()}
		e.Expiry = p.Expiry(e.Token)
	case p.Expiry(e.Token) >= e.Expiry: // Otherwise the record keeps its later expiry and its rank.
		e.Expiry, e.Rank = p.Expiry(e.Token), p.Rank()
	}
	return true
}

// Work is the background pass of a process, as it reaches the record.
func (e *Expiring) Work(p Policy, running []Policy) {
	if !e.Exists || e.OnlyReads(p) {
		return
	}
	lowerRuns := slices.ContainsFunc(running,
		func(other Policy) bool { return other.Rank() < p.Rank() && !e.OnlyReads(other) })
	higherRuns := slices.ContainsFunc(running,
		func(other Policy) bool { return other.Rank() > p.Rank() && !e.OnlyReads(other) })
	switch {
	case higherRuns:
	case e.Rank < p.Rank() && !lowerRuns:
		e.Expiry = max(p.Expiry(e.Token), min(e.Expiry, e.Age+Grace))
		e.Rank = p.Rank()
	default:
		e.lengthen(p)
	}
}

// lengthen gives the record a later expiry, if the process wants one.
func (e *Expiring) lengthen(p Policy) {
	wanted := p.Expiry(e.Token)
	hasAllFields := !p.NewField || e.HasNewField
	mayRemove := e.Rank/2 > p.Version || e.Rank == p.Rank() && hasAllFields
	if wanted > e.Expiry && (wanted != Never || mayRemove) {
		e.Expiry, e.Rank = wanted, min(e.Rank, p.Rank())
	}
}
