package kvtable

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/tableformat"
	"github.com/hessonite/kv/internal/testing/testsize"
	"github.com/hessonite/kv/kvtest"
)

// searchDesk is a program whose tickets have the search "words".
type searchDesk struct {
	*helpDesk
	words *Search[deskRow]
}

func newSearchDesk(t *testing.T, n *kv.Node, partitioned bool) searchDesk {
	d := plainDesk(t, n, partitioned)
	return searchDesk{d, NewSearch("words", d.tickets, textOf)}
}

func (d searchDesk) start() searchDesk {
	must(d, d.tickets.Prepare(d.Context(), d.n))
	return d
}

// asV07 prepares the tickets with only the old index, as v0.7 does at any level.
func asV07(t *testing.T, n *kv.Node, split func(string) []string) *Table[deskRow] {
	tickets := plainDesk(t, n, false).tickets
	tickets.Multi("words", func(r deskRow) (keys []Key) {
		for _, word := range split(r.Text) {
			keys = append(keys, K(r.Org, word))
		}
		return keys
	})
	must(t, tickets.Prepare(t.Context(), n))
	return tickets
}

// atLevel9 runs f in a group that may have hosts of v0.7, until f calls raise.
func atLevel9(t *testing.T, nodes int, f func(t *testing.T, c *kvtest.Cluster, raise func())) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, nodes,
			kvtest.WithCoordinator(cluster.WithView(cluster.View{Version: 1})))
		f(t, c, func() {
			must(t, second(c.Coordinator.Propose(t.Context(), cluster.SetLevel{Level: 10})))
		})
	})
}

func (d searchDesk) schema() schema {
	s, err := d.tickets.core.currentSchema(d.Context(), d.n, Key{})
	must(d, err)
	return s
}

// state returns the indexes that writers keep, with a + behind each that is built.
func (d searchDesk) state() string {
	var kept []string
	for _, x := range d.schema().Indexes {
		if x.Kept() && x.Built {
			kept = append(kept, x.Name+"+")
		} else if x.Kept() {
			kept = append(kept, x.Name)
		}
	}
	slices.Sort(kept)
	return strings.Join(kept, " ")
}

func (d searchDesk) await(state string) {
	d.Helper()
	for began := time.Now(); d.state() != state; time.Sleep(time.Second) {
		if time.Since(began) > 2*fullRest {
			d.Fatalf("got the indexes %q, want %q", d.state(), state)
		}
	}
}

func (d searchDesk) keysOf(index string) (count int) {
	for _, prefix := range d.tickets.core.keys.PrefixesOf(index) {
		count += countKeys(d.T, d.n, prefix)
	}
	return count
}

func ticket(no int64, text string) deskRow { return deskRow{Org: "red", No: no, Text: text} }

func fillers(count int) (rows []deskRow) {
	for no := range int64(count) {
		rows = append(rows, ticket(100+no, fmt.Sprint("filler ", no)))
	}
	return rows
}

func TestANewSearchHasOnlyTheNewIndex(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d := newSearchDesk(t, n, partitioned).start()
		must(t, put(t, n, d.tickets, ticket(1, "Łódź Acme™")))
		d.finds(d.words, "acme lodz", 1)
		if s := newSearchDesk(t, n, partitioned).start().schema(); s.Last != 1 ||
			d.state() != "words.rules-2+" {
			t.Errorf("got %+v", s)
		}
	})
}

func TestASearchAnswersWhileItMoves(t *testing.T) {
	testsize.Slow(t)
	for _, partitioned := range []bool{false, true} {
		atLevel9(t, 3, func(t *testing.T, c *kvtest.Cluster, raise func()) {
			a := newSearchDesk(t, c.Node(1), partitioned).start()
			b := newSearchDesk(t, c.Node(2), partitioned).start()
			must(t, put(t, a.n, a.tickets, append(fillers(600), ticket(1, "Łódź"))...))
			time.Sleep(2 * lookEvery)
			if a.finds(a.words, "lodz"); a.state() != "words+" {
				t.Fatalf("got the indexes %q below level 10", a.state())
			}

			raise()
			isBehind := false
			for turn := int64(0); a.state() != "words.rules-2+"; turn++ {
				text := fmt.Sprint("Søren turn", turn)
				must(t, put(t, a.n, a.tickets, ticket(2, text)))
				b.finds(b.words, text, 2)
				b.finds(b.words, "Łódź", 1)
				if !isBehind && strings.HasPrefix(b.state(), "words+ ") { // the other goes on alone
					c.Kill(1)
					a, isBehind = b, true
				}
				if time.Sleep(2 * time.Second); turn > 100 {
					t.Fatalf("got stuck with the indexes %q", b.state())
				}
			}
			b.finds(b.words, "lodz", 1)
			b.finds(b.words, "soren", 2)
			time.Sleep(time.Second)
			if b.isSound(); b.keysOf("words") > 0 || !isBehind {
				t.Errorf("got %d keys of the old index; seen both: %t", b.keysOf("words"), isBehind)
			}
		})
	}
}

// Below level 10 nothing moves by itself, so the test takes the steps.
func TestNoWriteFailsForTheWordsOfBoth(t *testing.T) {
	testsize.Slow(t)
	atLevel9(t, 1, func(t *testing.T, c *kvtest.Cluster, _ func()) {
		d, ctx := newSearchDesk(t, c.Node(0), false).start(), t.Context()
		s := d.words.core
		must(t, put(t, d.n, d.tickets, ticket(9, "unbuilt")))
		writes := func(beginning string) {
			text := manyWords(beginning, MaxWords)
			must(t, put(t, d.n, d.tickets, ticket(1, text), ticket(2, text)))
			d.finds(d.words, beginning+"1999", 1, 2)
			time.Sleep(time.Second) // the sweeper lists them in the other index
			d.isSound()

			// The words of one index fit beside this value, and those of both do not.
			full := ticket(2, text)
			full.In = strings.Repeat("x", MaxRecordSize-len(text)-40_000)
			must(t, put(t, d.n, d.tickets, full))
			d.finds(d.words, beginning+"1999", 1, 2)
			must(t, put(t, d.n, d.tickets, ticket(2, text)))
			time.Sleep(time.Second)
		}
		must(t, s.advance(ctx, d.n, d.schema(), s.next.declaration()))
		writes("a")
		must(t, s.buildNext(ctx, d.n, d.schema()))
		d.await("words+ words.rules-2+")
		d.finds(d.words, "a1999", 1, 2)
		writes("b")

		must(t, d.n.Transact(ctx, func(tx *kv.Tx) error {
			before := tx.Room().Writes
			err := d.tickets.Put(tx, deskRow{Org: "red", No: 9, Text: "unbuilt", In: "edited"})
			if got := before - tx.Room().Writes; got != 1 {
				t.Errorf("got %d writes for a record that keeps its words", got)
			}
			return err
		}))
		must(t, d.tickets.DropIndex(ctx, d.n, "words"))
		if left := d.keysOf("words") + d.keysOf("words.rules-2"); left > 0 || d.state() != "" {
			t.Errorf("DropIndex has left %d keys, and the indexes %q", left, d.state())
		}
	})
}

func TestTheNewIndexWaitsForItsMarks(t *testing.T) {
	testsize.Slow(t)
	atLevel9(t, 1, func(t *testing.T, c *kvtest.Cluster, _ func()) {
		d, ctx := newSearchDesk(t, c.Node(0), false), t.Context() // so it has no sweeper
		s := d.words.core
		must(t, s.old.register(ctx, d.n))
		must(t, s.old.complete(ctx, d.n))
		must(t, s.advance(ctx, d.n, d.schema(), s.next.declaration()))
		must(t, put(t, d.n, d.tickets, fillers(maxMarks+1)...))
		must(t, s.buildNext(ctx, d.n, d.schema()))
		d.finds(d.words, "filler 500", 600)
	})
}

func TestAStandaloneNodeReturnsFromV07(t *testing.T) {
	testsize.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := newSearchDesk(t, n, false)
		must(t, d.words.core.next.register(t.Context(), n)) // Prepare would leave a sweeper
		must(t, d.words.core.next.complete(t.Context(), n))
		must(t, put(t, n, asV07(t, n, wordsOf), append(fillers(maxMarks+1), ticket(1, "Łódź"))...))
		d.start().finds(d.words, "lodz", 1)
		d.await("words.rules-2+")
	})
}

func TestOtherOldWordsRefuseNoStart(t *testing.T) {
	atLevel9(t, 1, func(t *testing.T, c *kvtest.Cluster, _ func()) {
		const name = "王\U0002ebf0明"
		n := c.Node(0)
		old := asV07(t, n, func(text string) []string { // as Go 1.27 builds it
			if text == name {
				return []string{name}
			}
			return wordsOf(text)
		})
		must(t, put(t, n, old, ticket(1, name)))
		d := newSearchDesk(t, n, false).start()
		if report, err := d.tickets.Check(t.Context(), n); report.Repaired != 1 || err != nil {
			t.Errorf("got %+v, %v; want the record repaired", report, err)
		}
		d.finds(d.words, name, 1)

		must(t, put(t, n, d.tickets, ticket(2, "plain")))
		changed := plainDesk(t, n, false).tickets
		NewSearch("words", changed, func(r deskRow) (Key, string) { return r.org(), r.Text + " x" })
		is(t, changed.Prepare(t.Context(), n), ErrSchema)
	})
}

func TestATextThatV07TakesIsNotTooLong(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := newSearchDesk(t, n, false).start()
		var text strings.Builder
		for i := range MaxWords {
			fmt.Fprintf(&text, "注文%d ", i)
		}
		must(t, put(t, n, d.tickets, ticket(1, text.String())))
		d.finds(d.words, "1999", 1)
		is(t, put(t, n, d.tickets, ticket(2, text.String()+"more")), kv.ErrTooLarge)
	})
}

func TestAMoveThatFillsTheStoreGivesTheSpaceBack(t *testing.T) {
	testsize.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		ctx, ballast := t.Context(), []byte("ballast")
		n, err := kv.Open(ctx, kv.Options{MaxMemory: 4 << 20})
		must(t, err)
		defer n.Close()
		must(t, put(t, n, asV07(t, n, wordsOf), append(fillers(2000), ticket(1, "Łódź"))...))
		must(t, n.Set(ctx, ballast, make([]byte, 200<<10)))
		fillUp(t, n)
		must(t, n.Delete(ctx, ballast))

		d := newSearchDesk(t, n, false).start()
		time.Sleep(time.Minute)
		if next := d.schema().Named("words.rules-2"); !next.Dropped || d.keysOf(next.Name) > 0 {
			t.Fatalf("got %+v with %d keys", next, d.keysOf(next.Name))
		}
		must(t, put(t, n, d.tickets, ticket(2, "Łódź")))
		d.finds(d.words, "Łódź", 1, 2)

		last := d.schema().Last
		newSearchDesk(t, n, false).start()
		if time.Sleep(time.Minute); d.schema().Last != last {
			t.Error("another start has filled the store again")
		}
	})
}

func TestAMoveWaitsForARecordThatItCannotIndex(t *testing.T) {
	testsize.Slow(t)
	bubble(t, func(t *testing.T, n *kv.Node) {
		must(t, put(t, n, asV07(t, n, wordsOf), append(fillers(firstRecords), ticket(1, "Łódź"))...))
		d := newSearchDesk(t, n, false)
		keys, bad := d.tickets.core.keys, K("red", 9999)
		must(t, n.Set(t.Context(), keys.Record(bad.text), keys.Encode(&record{Data: []byte("[]")})))
		d.start()
		time.Sleep(time.Minute)
		if d.finds(d.words, "Łódź", 1); d.state() != "words+ words.rules-2" {
			t.Fatalf("got the indexes %q", d.state())
		}
		must(t, d.delete(d.tickets, bad))
		time.Sleep(unfitRest)
		d.finds(d.words, "lodz", 1)
	})
}

func TestAFailedStartLeavesNoDraftOfTheSpareIndex(t *testing.T) {
	testsize.Slow(t)
	atLevel9(t, 1, func(t *testing.T, c *kvtest.Cluster, raise func()) {
		n := c.Node(0)
		runAs(n, "service")
		d := newSearchDesk(t, n, false).start()
		must(t, put(t, n, d.tickets, ticket(1, "same"), ticket(2, "same")))
		runAs(n, "canary")
		canary := newSearchDesk(t, n, false)
		canary.tickets.Unique("text", func(r deskRow) Key { return K(r.Text) })
		is(t, canary.tickets.Prepare(t.Context(), n), ErrTaken)
		must(t, d.tickets.DropIndex(t.Context(), n, "text"))

		raise()
		d.await("words.rules-2+")
		moved := d.schema().Named("words.rules-2")
		runAs(n, "service")
		if got := newSearchDesk(t, n, false).start().schema().Named(moved.Name); got != moved {
			t.Errorf("got the index %+v after a restart, want %+v", got, moved)
		}
	})
}

// movingDesk returns a program without a sweeper, whose new index is registered and not built.
func movingDesk(t *testing.T, n *kv.Node, o Options[deskRow]) searchDesk {
	d := searchDesk{helpDesk: plainDesk(t, n, false)}
	d.tickets = New("tickets", deskRow.id, o)
	d.words = NewSearch("words", d.tickets, textOf)
	s := d.words.core
	must(t, s.old.register(t.Context(), n))
	must(t, s.old.complete(t.Context(), n))
	if !d.schema().Named(s.next.name).Kept() {
		must(t, s.advance(t.Context(), n, d.schema(), s.next.declaration()))
	}
	return d
}

func TestMarksOfTheSpareIndexCostOtherQueriesNoScans(t *testing.T) {
	atLevel9(t, 1, func(t *testing.T, c *kvtest.Cluster, _ func()) {
		d, ctx := newSearchDesk(t, c.Node(0), false), t.Context()
		byOrg := d.tickets.Index("org", deskRow.org)
		s := d.start().words.core
		must(t, s.advance(ctx, d.n, d.schema(), s.next.declaration()))
		must(t, d.n.Transact(ctx, func(tx *kv.Tx) error {
			for i, row := range fillers(60) {
				page, err := byOrg.List(tx, Query{Prefix: K("red")})
				if must(t, err); len(page.Items) != i {
					t.Errorf("got %d records, want %d", len(page.Items), i)
				}
				must(t, d.tickets.Insert(tx, row))
			}
			return nil
		}))
	})
}

func TestAChangedExpiryWritesTheWordsOfOneIndex(t *testing.T) {
	atLevel9(t, 1, func(t *testing.T, c *kvtest.Cluster, _ func()) {
		const words, day = 20, 24 * time.Hour
		ctx, expires := t.Context(), time.Time{}
		d := movingDesk(t, c.Node(0),
			Options[deskRow]{Expires: func(deskRow) time.Time { return expires }})
		spare, keys, row := d.words.core.next, d.tickets.core.keys, ticket(1, manyWords("w", words))
		keep := func(span time.Duration) (writes int) {
			expires = d.n.Now().Add(span).Truncate(time.Second)
			must(t, d.n.Transact(ctx, func(tx *kv.Tx) error {
				before := tx.Room().Writes
				err := d.tickets.Put(tx, row)
				writes = before - tx.Room().Writes
				return err
			}))
			return writes
		}
		outlives := func(prefix string, count int, by time.Duration) {
			t.Helper()
			items, err := kv.Collect(d.n.Reader(ctx).Scan([]byte(prefix)))
			if must(t, err); len(items) != count || slices.ContainsFunc(items,
				func(it kv.Item) bool { return !it.ExpiresAt.Equal(expires.Add(by)) }) {
				t.Errorf("got %v, want %d keys that expire %v after %v", items, count, by, expires)
			}
		}
		must(t, put(t, d.n, d.tickets, row))
		must(t, spare.sweep(ctx, d.n))
		for _, span := range []time.Duration{2 * day, 3 * day, day} {
			if got, want := keep(span), words+2; got != want {
				t.Errorf("got %d writes for an expiry in %v, want %d", got, span, want)
			}
			outlives(keys.Marks(spare.name), 1, tableformat.ClaimsOutlive)
			must(t, spare.sweep(ctx, d.n))
			outlives(keys.Entries(spare.name), words, tableformat.EntriesOutlive)
		}
		keep(time.Minute) // it may be gone before a sweeper comes
		outlives(keys.Entries(spare.name), words, tableformat.EntriesOutlive)
	})
}

func TestAMoveWaitsForAProgramThatKnowsTheRecords(t *testing.T) {
	for _, isBehindTheBuild := range []bool{false, true} {
		atLevel9(t, 1, func(t *testing.T, c *kvtest.Cluster, _ func()) {
			ctx, n := t.Context(), c.Node(0)
			newer := movingDesk(t, n, Options[deskRow]{Version: 1})
			older := movingDesk(t, n, Options[deskRow]{})
			s := older.words.core
			if isBehindTheBuild {
				must(t, put(t, n, older.tickets, ticket(2, "plain")))
				must(t, s.table.build(ctx, n, older.schema().Named(s.next.name)))
			}
			must(t, put(t, n, newer.tickets, ticket(1, "Łódź")))
			is(t, s.next.sweep(ctx, n), ErrSchema)
			is(t, s.buildNext(ctx, n, older.schema()), ErrSchema)
			must(t, newer.words.core.buildNext(ctx, n, newer.schema()))
			newer.finds(newer.words, "lodz", 1)
		})
	}
}

func TestACheckDuringTheMoveReachesBothIndexes(t *testing.T) {
	atLevel9(t, 1, func(t *testing.T, c *kvtest.Cluster, _ func()) {
		d, ctx := movingDesk(t, c.Node(0), Options[deskRow]{}), t.Context()
		s, keys := d.words.core, d.tickets.core.keys
		must(t, put(t, d.n, d.tickets, ticket(2, "plain")))
		must(t, s.table.build(ctx, d.n, d.schema().Named(s.next.name)))
		must(t, d.n.Set(ctx, keys.Record(K("red", 1).text),
			keys.Encode(&record{Data: []byte(`{"Org":"red","No":1,"Text":"Łódź"}`)})))
		must(t, second(d.tickets.Check(ctx, d.n)))
		must(t, s.buildNext(ctx, d.n, d.schema()))
		d.finds(d.words, "lodz", 1)
	})
}

func TestTheNewIndexHasANameForEachSearch(t *testing.T) {
	long := strings.Repeat("n", 92)
	for name, want := range map[string]string{
		long:       long + ".rules-2",
		long + "a": long[:75] + "-0241cb53b2805632.rules-2",
	} {
		if got := tableformat.NewWordsIndex(name); got != want || !tableformat.IsName(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
