//go:build heavy

package tablesim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/kvtable"
)

const (
	exactQueries   = "queries in a transaction"
	looseQueries   = "queries outside one"
	mergedQueries  = "queries of several prefixes"
	refusedAsTaken = "keys that were taken"
)

// oldRow is what the old programs know of a row.
type oldRow struct {
	ID, Email, Age, Nick int
	Write                uint64 // tells it from every other value of the record
}

type row struct {
	oldRow
	Tags []int
}

// tables are the programs of a seed. The oldest has a unique index of Email. The next adds a plain
// one of Nick, and the new ones add Age, Tags, the ages in each team, and the sums. The newest
// makes Nick unique.
type tables struct {
	olds      [2]*kvtable.Table[oldRow]
	news      [2]*kvtable.Table[row]
	indexes   map[string]*kvtable.Index[row]
	sums      map[string]*kvtable.Sum[row]
	confirmed sync.Map  // the writes whose transactions have returned nil
	seen      sync.Map  // the rows that functions have read, by their writes
	nickSince time.Time // when Nick became unique; only deploy and checkTable use it
}

// A row's team is the first part of its ID, and so its partition.
const teams, teamSize = 3, 4

func (r oldRow) team() int       { return r.ID / teamSize }
func (r oldRow) id() kvtable.Key { return kvtable.K(r.team(), r.ID) }

func (r row) tagKeys() (keys []kvtable.Key) {
	for _, tag := range r.Tags {
		keys = append(keys, kvtable.K(tag))
	}
	return keys
}

func (r row) keys(index string) []int {
	return map[string][]int{"email": {r.Email}, "nick": {r.Nick}, "age": {r.Age},
		"tags": r.Tags, "team": {r.Age}}[index]
}

func (s *tables) declareTables(partitioned bool) {
	for i := range s.olds {
		t := kvtable.New("rows", oldRow.id, kvtable.Options[oldRow]{Partitioned: partitioned})
		if t.Unique("email", func(r oldRow) kvtable.Key { return kvtable.K(r.Email) }); i > 0 {
			t.Index("nick", func(r oldRow) kvtable.Key { return kvtable.K(r.Nick) })
		}
		s.olds[i] = t
	}
	for i := range s.news {
		t := kvtable.New("rows", row.id, kvtable.Options[row]{Partitioned: partitioned})
		declareNick := t.Index
		if i > 0 {
			declareNick = t.Unique
		}
		s.news[i], s.indexes = t, map[string]*kvtable.Index[row]{
			"email": t.Unique("email", func(r row) kvtable.Key { return kvtable.K(r.Email) }),
			"nick":  declareNick("nick", func(r row) kvtable.Key { return kvtable.K(r.Nick) }),
			"age":   t.Index("age", func(r row) kvtable.Key { return kvtable.K(r.Age) }),
			"team":  t.Index("team", func(r row) kvtable.Key { return kvtable.K(r.team(), r.Age) }),
			"tags":  t.Multi("tags", row.tagKeys),
		}
		s.sums = map[string]*kvtable.Sum[row]{}
		for _, name := range sumNames[:2] {
			s.sums[name] = t.Sum(name, amountIn(name))
		}
		s.sums[sumNames[2]] = t.MultiSum(sumNames[2], amountsIn(sumNames[2]))
	}
}

func modelKey(id int) []byte { return fmt.Appendf(nil, "model/%02d", id) }

func readModel(r kv.Reader) (rows []row, _ error) {
	for it, err := range r.Scan([]byte("model/")) {
		var v row
		if err := cmp.Or(err, json.Unmarshal(it.Value, &v)); err != nil {
			return nil, err
		}
		rows = append(rows, v)
	}
	return rows, nil
}

// write changes one record with one of the programs, and its model with it.
func (w *world) write(ctx context.Context, n *kv.Node, r *rand.Rand) {
	drawn := row{oldRow{r.IntN(teams * teamSize), r.IntN(20), r.IntN(6), r.IntN(150), r.Uint64()},
		r.Perm(5)[:r.IntN(3)]}
	program, deletes := r.IntN(4), r.IntN(6) == 0
	var read []row // by the last run
	err := n.Transact(ctx, func(tx *kv.Tx) (err error) {
		v := drawn
		read = nil
		tx.Add(writesKey(v.team()), 1)
		tx.Set(receiptKey(v.Write), nil)
		switch {
		case deletes:
			tx.Delete(modelKey(v.ID))
			return w.olds[0].Delete(tx, v.id())
		case program < len(w.olds):
			var before row
			raw, _ := tx.Get(modelKey(v.ID))
			if json.Unmarshal(raw, &before) == nil {
				read = []row{before}
			}
			v.Tags, err = before.Tags, w.olds[program].Put(tx, v.oldRow)
		default:
			err = w.news[program-len(w.olds)].Put(tx, v)
		}
		if taken, ok := errors.AsType[*kvtable.TakenError](err); ok {
			w.checkTaken(tx, taken.Index, v)
		}
		raw, _ := json.Marshal(v)
		tx.Set(modelKey(v.ID), raw)
		return err
	})
	w.trace.Add("program %d writes %v (deletes: %v): %v", program, drawn, deletes, err)
	if err == nil || errors.Is(err, kvtable.ErrTaken) {
		w.saw(read...)
	}
	if err == nil {
		w.confirmed.Store(drawn.Write, nil)
	} else if errors.Is(err, kvtable.ErrSchema) && program > 0 {
		w.t.Errorf("program %d has all unique indexes, and is refused: %v", program, err)
	}
}

func (w *world) checkTaken(tx *kv.Tx, index string, v row) {
	rows, err := readModel(tx)
	if w.count(refusedAsTaken); err == nil && !slices.ContainsFunc(rows, func(other row) bool {
		return other.ID != v.ID && other.keys(index)[0] == v.keys(index)[0]
	}) {
		w.t.Errorf("%v is refused for its %s, which is free: %v", v, index, rows)
	}
}

// deploy starts a new program, or drops one of its indexes.
func (w *world) deploy(ctx context.Context, n *kv.Node, r *rand.Rand) {
	switch what := r.IntN(20); {
	case what == 0:
		name := rig.Pick(r, "age", "team", sumNames[0], sumNames[1], sumNames[2])
		w.trace.Add("drop %s: %v", name, w.olds[0].DropIndex(ctx, n, name))
	case what == 1:
		err := w.news[1].Prepare(ctx, n)
		if w.trace.Add("prepare the newest: %v", err); err == nil {
			w.nickSince = time.Now()
			w.count("indexes that became unique")
		}
	case what < 6:
		err := w.news[0].Prepare(ctx, n)
		if w.trace.Add("prepare: %v", err); errors.Is(err, kvtable.ErrSchema) {
			w.t.Error(err)
		}
	}
}

// question is a query, in a form that the model can answer too.
type question struct {
	index           string
	from, to, limit int
	reverse         bool
	teams           []int // only for the index "team"; with more than one, the query uses In
	oddNicks        bool
	skip            int
}

// ofModel returns what the query must show of the rows, which are sorted by ID.
func (q question) ofModel(rows []row) (answer []row) {
	for key := q.from; key < q.to; key++ {
		for _, v := range rows {
			if slices.Contains(v.keys(q.index), key) && (!q.oddNicks || hasOddNick(v)) &&
				(q.index != "team" || slices.Contains(q.teams, v.team())) {
				answer = append(answer, v)
			}
		}
	}
	if q.reverse {
		slices.Reverse(answer)
	}
	// Where makes a selection. That has each record once, at the first key that it meets.
	if q.oddNicks {
		answer = firstOfEach(answer)
	}
	return answer[min(q.skip, len(answer)):]
}

// firstOfEach returns the rows without those that have come before.
func firstOfEach(rows []row) (firsts []row) {
	for _, v := range rows {
		if !slices.ContainsFunc(firsts, func(other row) bool { return same(v, other) }) {
			firsts = append(firsts, v)
		}
	}
	return firsts
}

func hasOddNick(v row) bool { return v.Nick%2 == 1 }

type lister interface {
	List(kv.Reader, kvtable.Query) (kvtable.Page[row], error)
	Count(kv.Reader, kvtable.Query) (int, error)
	Where(func(row) bool) kvtable.Selection[row]
}

func (w *world) queryFor(q question) (from lister, query kvtable.Query) {
	from, query = w.indexes[q.index], kvtable.Query{Since: kvtable.K(q.from),
		Until: kvtable.K(q.to), Reverse: q.reverse, Limit: q.limit, Skip: q.skip}
	var prefixes []kvtable.Key
	for _, team := range q.teams {
		prefixes = append(prefixes, kvtable.K(team))
	}
	switch {
	case q.index != "team":
		query.From, query.To = query.Since, query.Until
		query.Since, query.Until = kvtable.Key{}, kvtable.Key{}
	case len(prefixes) == 1:
		query.Prefix = prefixes[0]
	default:
		from = w.indexes[q.index].In(prefixes...)
	}
	if q.oddNicks {
		from = from.Where(hasOddNick)
	}
	return from, query
}

func (w *world) ask(r kv.Reader, q question) (answer []row, _ error) {
	for from, query := w.queryFor(q); ; {
		page, err := from.List(r, query)
		if answer, query.After = append(answer, page.Items...), page.Next; page.Next == "" {
			return answer, err
		}
	}
}

func same(a, b row) bool { return a.oldRow == b.oldRow && slices.Equal(a.Tags, b.Tags) }

func (w *world) query(ctx context.Context, n *kv.Node, r *rand.Rand) {
	q := question{index: rig.Pick(r, "email", "nick", "age", "tags", "team", "team"),
		from: r.IntN(3), to: 3 + r.IntN(150), limit: 3 + r.IntN(12), reverse: r.IntN(2) == 0,
		teams: r.Perm(teams)[:1+r.IntN(teams)], oddNicks: r.IntN(3) == 0}
	saw := w.saw
	compare := func(tx *kv.ReadTx) error {
		before := localRuns(n)
		err := w.compare(tx, q, saw)
		if err == nil && localRuns(n) > before {
			w.count(localQueries)
		}
		return err
	}
	switch how := r.IntN(7); {
	case how == 0:
		q.skip = r.IntN(3)
		_ = n.Snapshot(ctx, nil, compare)
		return
	case how < 3:
		q.skip = r.IntN(3)
		_ = n.ReadTransact(ctx, compare)
		return
	case how == 3:
		var read []row // by the last run
		saw = func(rows ...row) { read = rows }
		if n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Set([]byte("queried"), nil)
			return compare(&tx.ReadTx)
		}) == nil {
			w.saw(read...)
		}
		return
	}
	// Outside a transaction, a query must show what nobody has changed meanwhile.
	before, err := readModel(n.Reader(ctx, kv.Linearizable()))
	before = slices.DeleteFunc(before, func(v row) bool {
		_, confirmed := w.confirmed.Load(v.Write)
		return !confirmed
	})
	got, askErr := w.ask(n.Reader(ctx), q)
	after, afterErr := readModel(n.Reader(ctx, kv.Linearizable()))
	if cmp.Or(err, askErr, afterErr) != nil {
		return
	}
	changed := func(v row) bool {
		is := func(other row) bool { return same(v, other) }
		return !slices.ContainsFunc(before, is) || !slices.ContainsFunc(after, is)
	}
	want := slices.DeleteFunc(q.ofModel(before), changed)
	if w.count(looseQueries); !slices.EqualFunc(slices.DeleteFunc(slices.Clone(got), changed), want,
		same) || slices.ContainsFunc(got, func(v row) bool { return q.ofModel([]row{v}) == nil }) {
		w.t.Errorf("outside a transaction, %+v shows %v, want %v among them", q, got, want)
	}
}

// compare checks a query against the model. That holds even in a run that is repeated.
func (w *world) compare(tx *kv.ReadTx, q question, saw func(...row)) error {
	rows, err := readModel(tx)
	got, askErr := w.ask(tx, q)
	saw(slices.Concat(rows, got)...)
	from, query := w.queryFor(q)
	query.Limit = 0
	count, countErr := from.Count(tx, query)
	if err = cmp.Or(err, askErr, countErr); err != nil {
		return err
	}
	if w.count(exactQueries); !slices.EqualFunc(got, q.ofModel(rows), same) || count != len(got) {
		w.t.Errorf("%+v shows %v and counts %d, want %v", q, got, count, q.ofModel(rows))
	}
	if q.index == "team" && len(q.teams) > 1 {
		w.count(mergedQueries)
	}
	w.checkUnique(rows, "email")
	for _, v := range rows[:min(len(rows), 2)] {
		if found, err := w.indexes["email"].Get(tx, kvtable.K(v.Email)); errors.Is(err,
			kv.ErrNotFound) || err == nil && !same(found, v) {
			w.t.Errorf("the email of %v finds %v, %v", v, found, err)
		}
	}
	return nil
}

func (w *world) checkUnique(rows []row, index string) {
	seen := map[int]bool{}
	for _, v := range rows {
		if seen[v.keys(index)[0]] {
			w.t.Errorf("a key of %s is taken twice: %v", index, rows)
		}
		seen[v.keys(index)[0]] = true
	}
}

// lateDuplicates returns the rows whose marks the sweep cannot work off. A program without the
// index of nicks wrote them just before that index became unique, with a nick that is taken.
func (w *world) lateDuplicates(n *kv.Node) (late []row) {
	ctx := w.t.Context()
	layout := format.Layout{Prefix: "kvtable/rows/", Partitioned: w.seed%2 == 1}
	raw, _ := n.Get(ctx, layout.AnySchema())
	if schema, _ := format.DecodeSchema(raw); !schema.Named("nick").Unique {
		return nil
	}
	rows, _ := readModel(n.Reader(ctx))
	for _, v := range rows {
		shares := func(o row) bool { return o.ID != v.ID && o.Nick == v.Nick }
		if _, err := n.Get(ctx, layout.Mark("nick", v.id().String())); err == nil &&
			slices.ContainsFunc(rows, shares) {
			late = append(late, v)
		}
	}
	return late
}

// checkTable looks at the table after the faults. No mark is left, and nothing needs a repair.
func (w *world) checkTable(n *kv.Node) {
	ctx := w.t.Context()
	if err := w.news[0].Prepare(ctx, n); err != nil {
		w.t.Fatal(err)
	}
	for _, v := range w.lateDuplicates(n) { // as a user does whom Prepare has told of them
		if err := n.Transact(ctx, func(tx *kv.Tx) error {
			tx.Delete(modelKey(v.ID))
			return w.news[0].Delete(tx, v.id())
		}); err != nil {
			w.t.Fatal(err)
		}
		w.trace.Add("deleted the late duplicate %v", v)
	}
	built := len(w.indexes) // keys among the marks that are none
	if w.seed%2 == 1 {
		built = 0
	}
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		if count, err := n.Count(ctx, []byte("kvtable/rows/m/")); count == built && err == nil {
			break
		} else if time.Since(began) > 20*time.Second {
			w.t.Fatalf("%d keys are left among the marks: %v", count, err)
		}
	}
	for index := range w.indexes {
		if err := n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
			return w.compare(tx, question{index: index, to: 1000, teams: []int{0, 2}}, w.saw)
		}); err != nil {
			w.t.Error(err)
		}
	}
	for name := range w.sums {
		if err := n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
			return w.compareSum(tx, name, kvtable.Query{})
		}); err != nil {
			w.t.Error(err)
		}
	}
	if rows, _ := readModel(n.Reader(ctx)); !w.nickSince.IsZero() {
		w.checkUnique(rows, "nick")
	}
	// If Nick is on its way to being unique, some records have no claims yet.
	if w.news[1].Prepare(ctx, n) == nil {
		report, err := w.news[1].Check(ctx, n)
		if report.Repaired+report.Removed+report.Totals > 0 || err != nil {
			w.t.Errorf("Check finds %+v: %v", report, err)
		}
	}
}
