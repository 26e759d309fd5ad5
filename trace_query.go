package kv

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hessonite/kv/internal/hook"
)

// TableRead is what the queries of a Call have read of one table or index. It holds no key and no
// value. A transaction that has run several times counts the reads of all runs.
type TableRead struct {
	// Index is empty for the table itself.
	Table, Index string
	// Entries counts the keys that were read or counted, of the index or of the table. Records
	// counts the records that were fetched, and Decoded those of them that became Go values.
	Entries, Records, Decoded int
}

// tableReads are the sums of one call.
type tableReads struct {
	mu   sync.Mutex // no other lock is taken under it
	list []TableRead
}

func (r *tableReads) add(more TableRead) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.list, func(x TableRead) bool {
		return x.Table == more.Table && x.Index == more.Index
	})
	if i < 0 {
		r.list = append(r.list, more)
		return
	}
	r.list[i].Entries += more.Entries
	r.list[i].Records += more.Records
	r.list[i].Decoded += more.Decoded
}

func (r *tableReads) all() []TableRead {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.list)
}

// describeReads returns text such as "people/status 1981 entries, people 20 records".
func describeReads(reads []TableRead) string {
	texts := make([]string, len(reads))
	for i, r := range reads {
		text := r.Table
		if r.Index != "" {
			text += "/" + r.Index
		}
		if r.Entries > 0 || r.Index != "" {
			text += fmt.Sprintf(" %d entries", r.Entries)
		}
		if r.Records > 0 || r.Entries == 0 && r.Index == "" {
			text += fmt.Sprintf(" %d records", r.Records)
		}
		texts[i] = text
	}
	return strings.Join(texts, ", ")
}

// queryKey is the key of a context whose calls are parts of a query. Its value is the *tracing of
// the query. Only the query's own Reader has such a context, so a user's call is never swallowed.
type queryKey struct{}

var (
	_ hook.Traced[Reader, TableRead] = readerDoor{}
	_ hook.Traced[Reader, TableRead] = txDoor{}
)

func (d readerDoor) BeginQuery() (Reader, hook.Query[TableRead]) {
	n := d.r.n
	ctx, t := n.traced(d.r.ctx, "Query", nil)
	if t == nil {
		return nil, nil
	} else if t.whole != nil {
		return nil, joinedQuery{t.whole}
	}
	r := *d.r
	r.ctx = context.WithValue(ctx, queryKey{}, t)
	r.entrance = hook.NewEntrance[door](&n.inside, readerDoor{&r})
	return &r, ownQuery{joinedQuery{t}}
}

func (d txDoor) BeginQuery() (Reader, hook.Query[TableRead]) {
	t := d.tx.trace
	if t == nil {
		return nil, nil
	} else if t.whole != nil {
		t = t.whole
	}
	return nil, joinedQuery{t}
}

// joinedQuery is a query within a transaction, a snapshot or another query.
type joinedQuery struct{ t *tracing }

func (q joinedQuery) Add(r TableRead) { q.t.reads.add(r) }
func (joinedQuery) End(error)         {}

// ownQuery is a query that is a Call by itself.
type ownQuery struct{ joinedQuery }

func (q ownQuery) End(err error) { q.t.report(err) }
