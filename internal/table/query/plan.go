package query

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
)

// A plan is one run of a query. It has no statistics, and finds the cheaper of two ways by trying
// both in turns:
//
//   - It walks the keys of the final order, and tests each record (plan_walk.go).
//   - It gathers the IDs that all conditions list (plan_gather.go). The walk then passes over all
//     others. If it meets too few of them, they are sorted instead (plan_sort.go).
//
// Either way names the records by their ranks, which are texts that sort as the result does. Each
// record is checked against its own listings before it is returned (plan_records.go).
type plan struct {
	*Selection
	r     kv.Reader
	call  bulkread.Call
	value any // a *T, into which each record is decoded
	*buffers

	conditions []*condition // the first is the selection's own
	order      ordering
	anyType    bool // that of the query
	isEmpty    bool // a condition holds for no record
	races      bool // gathering may be cheaper than the walk
	indexes    []*openIndex
	schemas    []schemaCopy

	// What the caller wants.
	skip, left int         // records to leave out, and to give after those
	give       func() bool // takes value
	// keep, if set, takes each record in the place of give. It may not have been decoded.
	keep func(rec *fetched) bool
	// skipped, if set, takes what follows In's prefix in the key of each record that is left out.
	skipped func(rest []byte) error
	// collect, if set, takes the IDs of the result in no order, and nothing else happens.
	collect         func(id []byte) error
	collectsEntries bool // it gets them straight from the only term, unless they are doubtful
	keepsRecords    bool // give or keep does, so they count as held
	looksAhead      bool // it sets hasMore
	counts          bool // it sets total
	stopsAtLastKey  bool // see stopAtLastKey
	mostRecords     int  // that it may read; 0 means any number

	// How far it has come.
	position    string // the last rank that it has passed, at first the cursor's; "" is the start
	onlyKeyless bool   // it has passed all records that have a key in the index of OrderBy
	stopped     bool   // give has had enough
	hasMore     bool
	total       int
	accepted    int               // records that were skipped or given
	rejected    int               // records that were read in vain
	sawEnd      bool              // the result relies on the end of a range
	onlyRanks   map[string]string // by ID: see noteOnlyRank
	given       *givenIDs         // only for a loop
	start       *loopStart        // only for a loop that continues on a later snapshot

	terms     []*term
	series    int          // of the terms, for bulkread.Keys
	found     *idSet       // the candidates, once a term has ended
	unread    []*term      // those that have not ended by then
	open      []*condition // those that the terms have not settled for the candidates
	exists    bool         // a term has shown that the candidates have records
	held      int          // bytes of IDs, ranks, and the records that give has kept
	pageBytes int          // of those records

	reads     kv.TableRead // of the table itself
	bytesRead int          // of its records
	readAhead int          // how many records the present batch has
}

// newPlan returns a plan that decodes its records into value. The caller must close it.
func newPlan(sel *Selection, r kv.Reader, call bulkread.Call, value any) *plan {
	return &plan{
		Selection: sel,
		r:         r,
		call:      call,
		value:     value,
		buffers:   takeBuffers(),
		reads:     kv.TableRead{Table: sel.table.Name},
	}
}

// close adds what the plan has read to the trace, and gives its buffers back.
func (p *plan) close() {
	if p.call.Traced() {
		for _, x := range p.indexes {
			p.call.Add(kv.TableRead{Table: p.table.Name, Index: x.Name, Entries: x.entries})
		}
		p.call.Add(p.reads)
	}
	p.buffers.release()
}

// prepare checks a query, and sets the conditions, the order and where the result begins.
func (p *plan) prepare(q table.Query) (err error) {
	if p.err != nil {
		return p.err
	}
	cursor := q.After
	p.position, p.skip, err = q.Start()
	if err != nil {
		return err
	}
	q.After = ""
	q.Skip = 0
	p.anyType = q.AnyType
	if err := p.addCondition(p.Selection, q); err != nil {
		return err
	}
	for _, other := range p.others {
		if err := p.addCondition(other, table.Query{AnyType: q.AnyType}); err != nil {
			return err
		}
	}
	if err := p.chooseOrder(q); err != nil {
		return err
	}
	p.chooseTerms()
	if cursor == "" {
		return nil
	}
	return table.CheckCursor(cursor, p.orderName())
}

// wanted returns how many more records the plan has to find.
func (p *plan) wanted() int {
	if p.stopped || p.hasMore {
		return 0
	}
	if p.looksAhead {
		return p.skip + p.left + 1
	}
	return p.skip + p.left
}

// run gives the caller of a prepared plan its result.
func (p *plan) run() error {
	if !p.isEmpty {
		if err := p.openIndexes(); err != nil {
			return err
		}
		if err := p.find(); err != nil {
			return err
		}
		if p.stopped {
			return nil
		}
		if err := p.checkStillBuilt(); err != nil {
			return err
		}
	}
	if p.accepted+p.total == 0 {
		return p.checkScopes()
	}
	return nil
}

// find gives the caller its records, by the way that suits the order and the conditions.
func (p *plan) find() error {
	if p.stopsAtLastKey {
		if err := p.stopAtLastKey(); err != nil {
			return err
		}
	}
	o := &p.order
	switch {
	case p.collect != nil:
		return p.collectIDs()
	case o.kind == byFunction, p.counts && p.filters != nil:
		return p.sortRecords()
	case p.counts:
		if err := p.countResult(); err != nil {
			return err
		}
	case p.gathersFirst(), p.races && p.wanted() > table.KeysAtOnce:
		if err := p.gather(); err != nil {
			return err
		}
	case !p.races && o.kind == byOwnKey && o.index == nil:
		s, isOne := o.ahead(p.position).AsOneRange()
		needsEachRecord := p.filters != nil || p.skip == 0
		if isOne && needsEachRecord {
			return p.walkRecords(s)
		}
		onlySkips := p.left == 0 && p.skipped == nil && p.others == nil
		if isOne && onlySkips {
			return p.countRecords(s)
		}
	case !p.races && o.kind == byOwnKey:
		done, err := p.countEntries()
		if err != nil || done {
			return err
		}
	}
	if err := p.beginTermsEarly(); err != nil {
		return err
	}
	ended, err := p.walk()
	if err != nil {
		return err
	}
	switch {
	case p.wanted() == 0:
		return nil
	case ended && p.mayHaveKeyless():
		return p.findKeyless()
	case ended:
		return nil
	case o.needsOnlyIDs():
		return p.sortIDs()
	}
	return p.sortRecords()
}

// mayHaveKeyless reports whether a record of the result may lack a key in the walk's range.
func (p *plan) mayHaveKeyless() bool { return p.order.kind == byIndex && !p.order.isNarrowed }

// findKeyless gives the records that lack a key in the index of OrderBy. A range of IDs that are
// too many to hold is scanned instead. That is the second choice, because it reads all records.
func (p *plan) findKeyless() error {
	p.onlyKeyless = true
	err := p.gatherKeyless()
	_, isOnly := p.onlyRangeOfIDs()
	if isOnly && p.held > MaxHeld { // gathering has failed for lack of memory, which a scan spares
		p.held -= p.terms[0].held
		return p.sortRecords()
	}
	if err != nil {
		return err
	}
	return p.sortIDs()
}

// isAhead reports whether a rank comes behind all that the plan has passed.
func (p *plan) isAhead(rank string) bool {
	return p.position == "" || p.order.compare(p.position, rank) < 0
}
