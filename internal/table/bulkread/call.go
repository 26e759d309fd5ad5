package bulkread

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// Call is one query, as kv.Options.Trace and the gate for large queries see it. The zero value is
// neither traced nor held back. A Call is for one goroutine.
type Call struct {
	query hook.Query[kv.TableRead]
	place *place
}

// Begin begins a query, which must then read through the returned Reader, and call End once. Its
// reads become one kv.Call. In a transaction, a snapshot or another query, they are part of that
// one's Call, and the Reader is r itself.
func Begin(r kv.Reader) (kv.Reader, Call) {
	var c Call
	if gate, ok := doorOf(r).(hook.Gated); ok {
		c.place = &place{gate: gate}
	}
	d, ok := doorOf(r).(hook.Traced[kv.Reader, kv.TableRead])
	if !ok {
		return r, c
	}
	own, query := d.BeginQuery()
	if own != nil {
		r = own
	}
	c.query = query
	return r, c
}

// Traced reports whether Add does anything.
func (c Call) Traced() bool { return c.query != nil }

// Add adds to what the query has read of a table or an index.
func (c Call) Add(read kv.TableRead) {
	if c.Traced() {
		c.query.Add(read)
	}
}

// End ends the query with the error that it returns.
func (c Call) End(err error) {
	_ = c.Pause(0) // giving memory back cannot fail
	if c.Traced() {
		c.query.End(err)
	}
}
