package bulkread

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// Call is a query as kv.Options.Trace sees it. The zero value is one that is not traced.
type Call struct{ query hook.Query[kv.TableRead] }

// Begin begins a query, which must then read through the returned Reader, and call End once. Its
// reads become one kv.Call. In a transaction, a snapshot or another query, they are part of that
// one's Call, and the Reader is r itself.
func Begin(r kv.Reader) (kv.Reader, Call) {
	d, ok := doorOf(r).(hook.Traced[kv.Reader, kv.TableRead])
	if !ok {
		return r, Call{}
	}
	own, query := d.BeginQuery()
	if own != nil {
		r = own
	}
	return r, Call{query}
}

// Traced reports whether Add and End do anything.
func (c Call) Traced() bool { return c.query != nil }

// Add adds to what the query has read of a table or an index.
func (c Call) Add(read kv.TableRead) {
	if c.Traced() {
		c.query.Add(read)
	}
}

// End ends the query with the error that it returns.
func (c Call) End(err error) {
	if c.Traced() {
		c.query.End(err)
	}
}
