//go:build heavy

package kvtable

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/query"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

func textOf(r deskRow) (Key, string) { return r.org(), r.Text }

// manyWords returns a text of different words, such as "w0 w1".
func manyWords(beginning string, count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprint(&text, beginning, i, " ")
	}
	return text.String()
}

// findAll returns the numbers on all pages.
func findAll(
	t testing.TB, r kv.Reader, s *Search[deskRow], scope Key, words string, q Query,
) []int64 {
	t.Helper()
	var found []int64
	for limit := cmp.Or(q.Limit, query.DefaultLimit); ; {
		page, err := s.Find(r, scope, words, q)
		if must(t, err); page.Items == nil || len(page.Items) > limit ||
			len(page.Items) < limit && page.Next != "" {
			t.Fatalf("%q, %+v got the page %v", words, q, page.Items)
		}
		for _, row := range page.Items {
			found = append(found, row.No)
		}
		if q.After = page.Next; q.After == "" {
			return found
		}
	}
}

func (d *helpDesk) finds(s *Search[deskRow], words string, want ...int64) {
	d.Helper()
	got := findAll(d, d.n.Reader(d.Context()), s, K("red"), words, Query{})
	if !slices.Equal(got, want) {
		d.Fatalf("%q finds %v, want %v", words, got, want)
	}
}

// spellings has, for each word as a search sees it, the ways to write it. The first ones are common.
var spellings = [][]string{
	{"cafe", "Café", "CAFÉ", "cafe\u0301"}, {"strasse", "Straße", "STRAẞE"}, {"file", "ﬁle", "ＦＩＬＥ"},
	{"cafeteria", "Cafétéria"}, {"ca", "ÇA"}, {"σοφοσ", "ΣΟΦΌΣ", "σοφός"}, {"x2", "X²"}, {"42"},
	{"istanbul", "İstanbul"}, {"東京"}, {"filet", "Filet"}, {"420"}, {"еж", "Ёж"},
	{strings.Repeat("я", 40), strings.Repeat("Я", 41), strings.Repeat("я", 40) + "z"},
}

// corpus makes texts, and knows their words without package words.
type corpus struct {
	*rand.Rand
	words map[Key][]string // by ID
}

func (c corpus) text(count int) (text string, words []string) {
	for range count {
		ways := spellings[min(c.IntN(len(spellings)), c.IntN(len(spellings)))>>c.IntN(2)]
		text += ways[c.IntN(len(ways))] + []string{" ", ", ", "-", "\n#{", "’"}[c.IntN(5)]
		words = append(words, ways[0])
	}
	return text, words
}

// find is the plain loop.
func (c corpus) find(org string, words []string) (found []int64) {
	first := map[int64]string{}
	for id, has := range c.words {
		parts := id.Parts()
		whole, last := words[:len(words)-1], words[len(words)-1]
		begun := slices.DeleteFunc(slices.Clone(has), func(word string) bool {
			return !strings.HasPrefix(word, last) || word != last && slices.Contains(whole, word)
		})
		lacks := func(word string) bool { return !slices.Contains(has, word) }
		if parts[0] != org || len(begun) == 0 || slices.ContainsFunc(whole, lacks) {
			continue
		}
		first[parts[1].(int64)] = ""
		if len(words) == 1 && len(has) <= MaxWords {
			first[parts[1].(int64)] = slices.Min(begun)
		}
	}
	return slices.SortedFunc(maps.Keys(first), func(a, b int64) int {
		return cmp.Or(strings.Compare(first[a], first[b]), cmp.Compare(a, b))
	})
}

func TestFindAgainstAPlainLoop(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		c := corpus{rand.New(rand.NewPCG(testseed.For(t), 0)), map[Key][]string{}}
		old, d := plainDesk(t, n, partitioned).prepared(), plainDesk(t, n, partitioned)
		search, orgs := NewSearch("words", d.tickets, textOf), []string{"red", "red", "red", "re"}
		draw := func(long bool) deskRow {
			row := deskRow{Org: orgs[c.IntN(len(orgs))], No: c.Int64N(2500)}
			row.Text, c.words[row.id()] = c.text(c.IntN(7))
			if long {
				more := manyWords("q", MaxWords+1)
				row.Text += more
				c.words[row.id()] = append(c.words[row.id()], strings.Fields(more)...)
			}
			return row
		}
		var rows []deskRow
		for i := range 2500 {
			rows = append(rows, draw(i%500 == 499))
		}
		must(t, put(t, n, old.tickets, rows...))
		d.prepared()
		hits := 0
		for range testkit.BySize(40, 200, 2000) {
			text, words := c.text(1 + c.IntN(4))
			if last := []rune(words[len(words)-1]); c.IntN(2) == 0 {
				words = append(words[:len(words)-1], string(last[:1+c.IntN(len(last))]))
				text = strings.Join(words, " ")
			}
			org := orgs[c.IntN(len(orgs))]
			q := Query{Limit: []int{0, 13, 50, 3000}[c.IntN(4)], Reverse: c.IntN(2) == 0}
			compare := func(r kv.Reader) {
				want := c.find(org, words)
				if q.Reverse {
					slices.Reverse(want)
				}
				if got := findAll(t, r, search, K(org), text, q); !slices.Equal(got, want) {
					t.Fatalf("%q in %s, %+v:\ngot  %v\nwant %v", text, org, q, got, want)
				}
				hits += len(want)
			}
			compare(n.Reader(t.Context()))
			must(t, n.Transact(t.Context(), func(tx *kv.Tx) error { // the old program's marks stay
				for range 10 {
					must(t, []*helpDesk{old, d}[c.IntN(2)].tickets.Put(tx, draw(false)))
				}
				q.Limit = 3000
				compare(tx)
				return nil
			}))
		}
		if hits == 0 {
			t.Error("no search has found anything")
		}
	})
}

func TestFindStaysInItsScope(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d, r := plainDesk(t, n, partitioned), n.Reader(t.Context())
		search := NewSearch("words", d.tickets, textOf)
		nested := NewSearch("words", d.comments, func(row deskRow) (Key, string) {
			return []Key{{}, K("red"), K("red", "print"), K(row.Parent)}[row.No], row.Text
		})
		is(t, second(search.Find(r, K("red"), "a", Query{})), ErrBuilding)
		d.prepared()
		for no := range int64(4) {
			must(t, put(t, n, d.comments, deskRow{Org: "red", No: no, Text: "red printer"}))
			must(t, put(t, n, d.tickets, deskRow{Org: "red", No: no, Text: "printer"},
				deskRow{Org: "blue", No: 10 + no, Text: "printer"}))
		}
		d.finds(nested, "print", 1)
		d.finds(search, " ,- ")
		if got := findAll(t, r, nested, Key{}, "re", Query{}); !slices.Equal(got, []int64{0}) {
			t.Errorf("the zero scope has %v, want 0", got)
		}
		blue, err := search.Find(r, K("blue"), "pr", Query{Limit: 1})
		must(t, err)
		for _, reverse := range []bool{false, true} {
			got := findAll(t, r, search, K("red"), "pr", Query{After: blue.Next, Reverse: reverse})
			if slices.ContainsFunc(got, func(no int64) bool { return no >= 10 }) {
				t.Errorf("the cursor of another scope leads to %v", got)
			}
		}
		for _, scope := range []Key{K(7), K("red", "x"), K((*int)(nil))} {
			is(t, second(search.Find(r, scope, "printer", Query{})), kv.ErrInvalid)
		}
		for _, q := range []Query{{Prefix: K("red")}, {Limit: -1}, {After: "!"}} {
			is(t, second(search.Find(r, K("red"), "printer", q)), kv.ErrInvalid)
		}
	})
}

func TestLastWordBeginsAnotherWord(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := plainDesk(t, n, true)
		search := NewSearch("words", d.tickets, textOf)
		d.prepared()
		for no, text := range []string{"INV-2027-20", "INV-2027-31", "INV-2027-205", "Johnson, Peter",
			"Johnson, John", "Bora Bora"} {
			must(t, put(t, n, d.tickets, deskRow{Org: "red", No: int64(no), Text: text}))
		}
		d.finds(search, "INV-2027-20", 0, 2)
		d.finds(search, "Johnson, John", 4)
		d.finds(search, "John", 4, 3)
		d.finds(search, "bora bora", 5)
		invoices := search.Match(K("red"), "INV-2027-20")
		if count, err := invoices.Count(n.Reader(t.Context()), Query{}); count != 2 {
			t.Errorf("the entries alone give the count %d, %v; want 2", count, err)
		}
	})
}

func TestFindGoesByTheRarestWord(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		d := plainDesk(t, n, true)
		search := NewSearch("words", d.tickets, textOf)
		d.prepared()
		must(t, second(d.tickets.Load(t.Context(), n, numberedRows(1200, func(no int64) deskRow {
			return deskRow{Org: "red", No: no, Text: fmt.Sprint("customer asks ", no)}
		}))))
		for _, words := range []string{"customer 1199", "customer 1199 asks"} {
			page, err := search.Find(n.Reader(t.Context()), K("red"), words, Query{})
			if len(page.Items) != 1 || page.Next != "" {
				t.Errorf("%q got %+v, %v; want the record on the only page", words, page, err)
			}
		}
	})
}

func TestRecordsWithTheMostWords(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		d, ctx := newDesk(t, n, partitioned), t.Context()
		search := NewSearch("words", d.comments, textOf)
		d.prepared().fill("red", 1, 3, 0)
		comment := func(no int64, beginning string) deskRow {
			return deskRow{Org: "red", No: no, Parent: new(min(no/2, 2)),
				Text: manyWords(beginning, MaxWords)}
		}
		for _, beginning := range []string{"old", "w"} {
			must(t, second(d.comments.Load(ctx, n,
				numberedRows(9, func(no int64) deskRow { return comment(no, beginning) }), Replace())))
		}
		must(t, put(t, n, d.comments, comment(3, "new")))
		d.finds(search, "w0 w1999", 0, 1, 2, 4, 5, 6, 7, 8)
		d.finds(search, "new1999", 3)
		d.finds(search, "old")

		longer := comment(3, "new")
		longer.Text += "more"
		err := put(t, n, d.comments, longer)
		if is(t, err, kv.ErrTooLarge); !strings.Contains(err.Error(), "shorten the text") {
			t.Errorf("got %v, want advice", err)
		}

		must(t, d.delete(d.tickets, K("red", 0)))
		is(t, d.delete(d.tickets, K("red", 2)), kv.ErrTooLarge)
		must(t, second(d.comments.DeleteAll(ctx, n, Query{Prefix: K("red"), Until: K(3)})))
		d.finds(search, "w1999", 4, 5, 6, 7, 8)

		renamed := newDesk(t, n, partitioned) // a record now lists its words twice
		search = NewSearch("words2", renamed.comments, textOf)
		renamed.prepared().finds(search, "new1999", 3)
		renamed.isSound()
		must(t, second(renamed.orgs.DeleteAll(ctx, n, Query{Prefix: K("red")})))
		if left := countKeys(t, n, "kvtable/comments/i/"); left > 0 {
			t.Errorf("got %d entries, want none", left)
		}
	})
}

func TestOtherIndexesKeepTheirLimit(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		users := New("users", userID)
		users.Multi("tags", tags)
		NewSearch("words", users, func(u user) (Key, string) { return Key{}, u.Email })
		must(t, users.Prepare(t.Context(), n))
		u := user{ID: "a", Email: manyWords("w", MaxWords), Tags: strings.Fields(manyWords("t", 256))}
		must(t, put(t, n, users, u))
		u.Tags = append(u.Tags, "more")
		is(t, put(t, n, users, u), kv.ErrTooLarge)
	})
}

func TestStoredTextsOfAnyLengthAreFound(t *testing.T) {
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		old, d := plainDesk(t, n, partitioned).prepared(), plainDesk(t, n, partitioned)
		search := NewSearch("words", d.tickets, textOf)
		long := deskRow{Org: "red", No: 1, Text: manyWords("w", 3000)}
		full := deskRow{Org: "red", No: 2, Text: manyWords("w", MaxWords)}
		full.Text += strings.Repeat(" ", MaxRecordSize-len(full.Text)-1000)
		must(t, put(t, n, old.tickets, long, full, deskRow{Org: "red", No: 3, Text: "w1 w1999"}))
		d.prepared().prepared() // the second call samples what the first one has listed
		d.finds(search, "w1 w1999", 1, 2, 3)
		d.finds(search, "w2999", 1)
		d.isSound()

		long.In = "another field"
		must(t, put(t, n, d.tickets, long, full))
		long.Text += "more"
		is(t, put(t, n, d.tickets, long), kv.ErrTooLarge)
		long.Text = "short"
		must(t, put(t, n, d.tickets, long))
		d.finds(search, "w1999", 2, 3)
		d.finds(search, "short", 1)
	})
}

// Below feature level 9, a record listed no more than about 200 words.
func TestCheckListsTheWordsOfALongTextThatHasRoom(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		d := plainDesk(t, kvtest.NewGroup(t, 1).Node(0), true)
		tooMany := true // so that the search first lists the record as a long text
		search := NewSearch("words", d.tickets, func(r deskRow) (Key, string) {
			scope, text := textOf(r)
			if tooMany {
				text += " more"
			}
			return scope, text
		})
		before := New(d.tickets.core.Name, deskRow.id, Options[deskRow]{Partitioned: true})
		must(t, before.Prepare(t.Context(), d.n))
		must(t, put(t, d.n, before, deskRow{Org: "red", No: 1, Text: manyWords("w", MaxWords)}))
		d.prepared().isSound()
		if got := countKeys(t, d.n, "kvtable/tickets/i/"); got != 2 {
			t.Fatalf("got %d entries, want those of a long text", got)
		}

		tooMany = false
		d.finds(search, "w1999", 1)
		r, err := d.tickets.Check(t.Context(), d.n)
		if got := countKeys(t, d.n, "kvtable/tickets/i/"); r.Repaired != 1 || got != MaxWords {
			t.Errorf("got %+v, %v and %d entries; want all words listed", r, err, got)
		}
		d.finds(search, "w1999", 1)
	})
}

// BenchmarkFind reads the first page of 20 among the tickets of one tenant. Each has 30 words out
// of 50,000, by Zipf's law.
func BenchmarkFind(b *testing.B) {
	ctx, n := b.Context(), openOnDisk(b)
	tickets := New("tickets", deskRow.id, Options[deskRow]{Partitioned: true})
	search := NewSearch("words", tickets, textOf)
	word := func(rank uint64) (word string) {
		for rest := (rank + 1) * 2654435761 % 308915776; len(word) < 6; rest /= 26 {
			word += string(rune('a' + rest%26))
		}
		return word
	}
	zipf := rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.01, 1, 49_999)
	must(b, errors.Join(tickets.Prepare(ctx, n), second(tickets.Load(ctx, n,
		numberedRows(*costRecords, func(no int64) deskRow {
			row := deskRow{Org: "red", No: no}
			for range 30 {
				row.Text += word(zipf.Uint64()) + " "
			}
			return row
		})))))
	must(b, second(tickets.Count(n.Reader(ctx), Query{}))) // it waits for the store's key index
	for _, c := range [][2]string{{"rare", word(30_000)}, {"common", word(3)},
		{"prefix", word(100)[:2]}, {"common+rare", word(3) + " " + word(30_000)},
		{"common+common", word(3) + " " + word(5)}} {
		b.Run(c[0], func(b *testing.B) {
			var page Page[deskRow]
			for b.Loop() {
				var err error
				page, err = search.Find(n.Reader(ctx), K("red"), c[1], Query{Limit: 20})
				must(b, err)
			}
			b.ReportMetric(float64(len(page.Items)), "records")
		})
	}
}

// The entries of the scope K("red") begin as those of the word "red" in the zero scope do.
func TestFindPassesOverAScopeThatIsNamedLikeAWord(t *testing.T) {
	type article struct {
		No        int
		Org, Text string
	}
	inBothLayouts(t, func(t *testing.T, n *kv.Node, partitioned bool) {
		articles := New("articles", func(a article) Key { return K(a.No) },
			Options[article]{Partitioned: partitioned, MixedKeys: true})
		words := NewSearch("words", articles, func(a article) (Key, string) {
			if a.Org == "" {
				return Key{}, a.Text
			}
			return K(a.Org), a.Text
		})
		must(t, articles.Prepare(t.Context(), n))
		const public = 110
		var all []article
		for no := range 1100 {
			all = append(all, article{no, "red", "private"})
		}
		for no := range public {
			all = append(all, article{2000 + no, "", "red paint"})
		}
		must(t, put(t, n, articles, all...))
		for _, reverse := range []bool{false, true} {
			found, q := 0, Query{Reverse: reverse}
			for more := true; more && found <= public; more = q.After != "" {
				page, err := words.Find(n.Reader(t.Context()), Key{}, "red paint", q)
				must(t, err)
				found += len(page.Items)
				q.After = page.Next
			}
			if found != public {
				t.Errorf("reverse %t: got %d records, want %d", reverse, found, public)
			}
		}
	})
}
