//go:build heavy

package kvtable

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
)

type contact struct {
	Org          string
	No           int
	Name, Status string
	Text         string
	Score        *int
	Tags         []string
}

func (c contact) id() Key { return K(c.Org, c.No) }

// isRestless says which records the writers beside a query change.
func (c contact) isRestless() bool { return c.No%8 == 0 }

type listMember struct {
	Org      string
	List, No int
	Admin    bool
}

func (m listMember) id() Key { return K(m.Org, m.List, m.No) }

// directory has the tables of a list screen.
type directory struct {
	contacts, old                    *Table[contact] // old lacks all indexes
	byName, byStatus, byScore, byTag *Index[contact]
	words                            *Search[contact]
	members                          *Table[listMember]
	byList                           *Index[listMember]
}

func newDirectory(partitioned bool) *directory {
	opts := Options[contact]{Partitioned: partitioned}
	d := &directory{contacts: New("contacts", contact.id, opts),
		old:     New("contacts", contact.id, opts),
		members: New("members", listMember.id, Options[listMember]{Partitioned: partitioned})}
	d.byName = d.contacts.Index("name", func(c contact) Key { return K(c.Org, c.Name) })
	d.byStatus = d.contacts.Index("status", func(c contact) Key { return K(c.Org, c.Status, c.Name) })
	d.byScore = d.contacts.Index("score", func(c contact) Key { return K(c.Org, c.Score) })
	d.byTag = d.contacts.Multi("tag", func(c contact) (keys []Key) {
		for _, tag := range c.Tags {
			keys = append(keys, K(c.Org, tag))
		}
		return keys
	})
	d.words = NewSearch("words", d.contacts,
		func(c contact) (Key, string) { return K(c.Org), c.Text })
	d.byList = d.members.Index("list", listMember.id)
	return d
}

func (d *directory) prepare(t testing.TB, n *kv.Node) *directory {
	must(t, errors.Join(d.contacts.Prepare(t.Context(), n), d.members.Prepare(t.Context(), n)))
	return d
}

// The screens are those of ownOrg. The names of the other tenants are easy to mix up with it.
const (
	ownOrg       = "a}b"
	mostContacts = 640
)

var (
	allOrgs    = []string{ownOrg, ownOrg, ownOrg, ownOrg, ownOrg, ownOrg, "a}", "a}bc"}
	statuses   = []string{"on", "on", "on", "on", "on", "on", "on", "off", "off", "odd"}
	vocabulary = strings.Fields("the the the the mar mark market marker ltd ltd ltd 20 2027 x y z")
)

func oneOf[E any](r *rand.Rand, among []E) E { return among[r.IntN(len(among))] }

func someOf(r *rand.Rand, among []string, count int) (some []string) {
	for range count {
		some = append(some, oneOf(r, among))
	}
	return some
}

func randomContact(r *rand.Rand, org string, no int) contact {
	c := contact{Org: org, No: no, Name: fmt.Sprintf("n%02d", r.IntN(60)), Status: oneOf(r, statuses),
		Text: strings.Join(someOf(r, vocabulary, r.IntN(6)), " "),
		Tags: someOf(r, []string{"a", "a", "b", "c"}, r.IntN(3))}
	if r.IntN(12) > 0 {
		c.Score = new(r.IntN(40))
	}
	return c
}

// criterion is a selection, and the same in plain Go. It returns a text to sort by for each key
// with which a record of ownOrg matches.
type criterion struct {
	Selection[contact]
	title  string
	places func(contact) []string
}

func onceIf(holds bool, place string) []string {
	if !holds {
		return nil
	}
	return []string{place}
}

// screens makes random screens, and knows what they must show.
type screens struct {
	*directory
	*rand.Rand
	lists []listMember
}

// criterion sets bounds in the query, unless that is nil.
func (s *screens) criterion(q *Query) criterion {
	org, isBounded := K(ownOrg), q != nil && s.IntN(3) == 0
	switch s.IntN(10) {
	case 0, 1:
		from, to := 0, mostContacts
		if isBounded {
			from, to = s.IntN(300), 200+s.IntN(400)
			q.Since, q.Until = K(from), K(to)
		}
		c := criterion{s.contacts.In(org), "all",
			func(c contact) []string { return onceIf(from <= c.No && c.No < to, "") }}
		if q != nil && s.IntN(3) == 0 {
			c.Selection, q.Prefix = Selection[contact]{s.contacts.whole}, org
		}
		return c
	case 2, 3:
		among, beginning := someOf(s.Rand, statuses, 1+s.IntN(2)), ""
		if isBounded {
			beginning = fmt.Sprint("n", s.IntN(6))
			q.StartsWith = beginning
		}
		return criterion{s.byStatus.In(K(org, among[0]), K(org, among[len(among)-1])),
			fmt.Sprint("status ", among), func(c contact) []string {
				return onceIf(slices.Contains(among, c.Status) && strings.HasPrefix(c.Name, beginning),
					c.Name)
			}}
	case 4:
		among := []string{"b", oneOf(s.Rand, []string{"a", "b", "c"})}
		return criterion{s.byTag.In(K(org, among[0]), K(org, among[1])), fmt.Sprint("tags ", among),
			func(c contact) []string {
				return onceIf(slices.Contains(c.Tags, among[0]) || slices.Contains(c.Tags, among[1]), "")
			}}
	case 5:
		return s.members()
	case 6, 7:
		return s.between()
	}
	return s.match()
}

// between is a Range of IDs, of scores or of tags. One of its bounds may be missing.
func (s *screens) between() criterion {
	org := K(ownOrg)
	if s.IntN(4) == 0 {
		return criterion{s.byTag.Range(org, K("b"), Key{}), "tags from b", func(c contact) []string {
			return slices.DeleteFunc(slices.Clone(c.Tags), func(tag string) bool { return tag < "b" })
		}}
	}
	onIDs, size := s.IntN(3) == 0, 40
	if onIDs {
		size = mostContacts
	}
	from, to := s.IntN(size/2), size/3+s.IntN(size/2)
	since, until := K(from), K(to)
	switch s.IntN(4) {
	case 0:
		from, since = 0, Key{}
	case 1:
		to, until = size, Key{}
	}
	if onIDs {
		return criterion{s.contacts.Range(org, since, until), fmt.Sprint("IDs ", from, to),
			func(c contact) []string { return onceIf(from <= c.No && c.No < to, "") }}
	}
	return criterion{s.byScore.Range(org, since, until), fmt.Sprint("scores ", from, to),
		func(c contact) []string {
			if c.Score == nil {
				return nil
			}
			return onceIf(from <= *c.Score && *c.Score < to, fmt.Sprintf("%03d", *c.Score))
		}}
}

// narrowed returns a criterion with up to so many further ones, which may have their own.
func (s *screens) narrowed(all criterion, count int) criterion {
	for range count {
		if s.IntN(4) > 0 {
			other := s.criterion(nil)
			all = all.keeping(all.And(other.Selection), other)
			continue
		}
		var others []criterion
		var arguments []Selection[contact]
		for range 1 + s.IntN(3) {
			other := s.narrowed(s.criterion(nil), s.IntN(4)/3)
			others, arguments = append(others, other), append(arguments, other.Selection)
		}
		all = all.keeping(all.AndAny(arguments...), others...)
	}
	if every := oneOf(s.Rand, []int{0, 0, 0, 2, 31}); every > 0 {
		keep := func(c contact) bool { return c.No%every == 1 }
		all = all.keeping(all.Where(keep), criterion{title: fmt.Sprint("every ", every),
			places: func(c contact) []string { return onceIf(keep(c), "") }})
	}
	return all
}

// keeping returns the criterion of a selection that keeps what one of some others has too.
func (c criterion) keeping(sel Selection[contact], others ...criterion) criterion {
	var titles []string
	for _, other := range others {
		titles = append(titles, other.title)
	}
	title := fmt.Sprintf("%s, (%s)", c.title, strings.Join(titles, " or "))
	return criterion{sel, title, func(record contact) []string {
		has := func(other criterion) bool { return len(other.places(record)) > 0 }
		if !slices.ContainsFunc(others, has) {
			return nil
		}
		return c.places(record)
	}}
}

func (s *screens) members() criterion {
	org, list, onlyAdmins := K(ownOrg), s.IntN(3), s.IntN(3) == 0
	from := oneOf(s.Rand, []Selection[listMember]{s.byList.In(K(org, list)),
		s.directory.members.In(K(org, list)), s.byList.In(K(org, list), K(org, 99))})
	if onlyAdmins {
		from = from.Where(func(m listMember) bool { return m.Admin })
	}
	isMember := map[int]bool{}
	for _, m := range s.lists {
		if m.Org == ownOrg && m.List == list {
			isMember[m.No] = m.Admin || !onlyAdmins
		}
	}
	return criterion{Via(from, s.contacts, org), fmt.Sprint("list ", list, onlyAdmins),
		func(c contact) []string { return onceIf(isMember[c.No], "") }}
}

func (s *screens) match() criterion {
	words := someOf(s.Rand, vocabulary, oneOf(s.Rand, []int{1, 1, 1, 2, 2, 2, 3, 6}))
	whole, last := words[:len(words)-1], &words[len(words)-1]
	*last = (*last)[:1+s.IntN(len(*last))]
	return criterion{s.words.Match(K(ownOrg), strings.Join(words, " ")), fmt.Sprint("words ", words),
		func(c contact) []string {
			has := strings.Fields(c.Text)
			begun := slices.DeleteFunc(slices.Clone(has), func(word string) bool {
				return !strings.HasPrefix(word, *last) || word != *last && slices.Contains(whole, word)
			})
			if len(begun) == 0 ||
				slices.ContainsFunc(whole, func(word string) bool { return !slices.Contains(has, word) }) {
				return nil
			} else if len(whole) > 0 {
				return []string{""}
			}
			return []string{slices.Min(begun)}
		}}
}

// noKey sorts last in both directions.
const noKey = "none"

func (s *screens) screen() (criterion, Query) {
	q := Query{Reverse: s.IntN(2) == 0, Limit: oneOf(s.Rand, []int{1, 3, 10, 40, 700}),
		Skip: oneOf(s.Rand, []int{0, 0, 0, 1, 7, 90, 430})}
	all := s.narrowed(s.criterion(&q), oneOf(s.Rand, []int{0, 0, 1, 1, 1, 2, 3}))
	if !q.core().HasBounds() { // those are for the key that sorts
		s.sort(&all)
	}
	return all, q
}

func (s *screens) sort(all *criterion) {
	score := func(c contact) string {
		if c.Score == nil {
			return noKey
		}
		return fmt.Sprintf("%03d", *c.Score)
	}
	var key func(contact) string
	by := s.IntN(7)
	switch by {
	case 0, 1:
		all.Selection, key = all.OrderBy(s.byName, K(ownOrg)), func(c contact) string { return c.Name }
	case 2:
		all.Selection, key = all.OrderBy(s.byScore, K(ownOrg)), score
	case 3:
		all.Selection, key = all.SortBy(func(c contact) Key { return K(c.Score) }), score
	case 4:
		all.Selection, key = all.OrderBy(s.byStatus, K(ownOrg, "off")), func(c contact) string {
			return map[bool]string{true: c.Name, false: noKey}[c.Status == "off"]
		}
	default:
		return
	}
	before := all.places
	all.title += fmt.Sprint(", order ", by)
	all.places = func(c contact) []string { return onceIf(len(before(c)) > 0, key(c)) }
}

// shown is the loop over a slice.
func (c criterion) shown(all map[Key]contact, reverse bool) (shown []contact) {
	type placed struct {
		place string
		contact
	}
	var list []placed
	for _, record := range all {
		places := c.places(record)
		switch {
		case record.Org != ownOrg || len(places) == 0:
		case reverse:
			list = append(list, placed{slices.Max(places), record})
		default:
			list = append(list, placed{slices.Min(places), record})
		}
	}
	slices.SortFunc(list, func(a, b placed) int {
		if (a.place == noKey) != (b.place == noKey) {
			return map[bool]int{true: 1, false: -1}[a.place == noKey]
		} else if reverse {
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.place, b.place), cmp.Compare(a.No, b.No))
	})
	for _, p := range list {
		shown = append(shown, p.contact)
	}
	return shown
}

// showing is one comparison of a screen with its loop.
type showing struct {
	*testing.T
	criterion
	r     kv.Reader
	q     Query
	want  []contact // on all pages
	moves bool      // the restless records change meanwhile, and are not compared
}

func (s showing) same(what string, got, want []contact) {
	s.Helper()
	describe := func(list []contact) (texts []string) {
		for _, c := range list {
			if c.Org != ownOrg || len(s.places(c)) == 0 {
				s.Fatalf("%s of %s, %+v has %+v", what, s.title, s.q, c)
			} else if !s.moves || !c.isRestless() {
				texts = append(texts, fmt.Sprint(c.No, c.Name))
			}
		}
		return texts
	}
	if got, want := describe(got), describe(want); !slices.Equal(got, want) {
		s.Fatalf("%s of %s, %+v:\ngot  %v\nwant %v", what, s.title, s.q, got, want)
	}
}

func (s showing) counts(what string, got int, want []contact) {
	s.Helper()
	least, most := len(want), len(want)
	if s.moves {
		least = len(slices.DeleteFunc(slices.Clone(want), contact.isRestless))
		most = least + 4*mostContacts/8 // each with two tags, before and after a change
	}
	if got < least || got > most {
		s.Fatalf("%s of %s, %+v is %d, want %d to %d", what, s.title, s.q, got, least, most)
	}
}

// compare returns the error of a read, so that a transaction can run again.
func (s showing) compare(random *rand.Rand, pages int) error {
	if s.moves {
		s.q.Skip, s.q.Limit, pages = 0, max(s.q.Limit, 100), mostContacts
	}
	want, q := s.want[min(s.q.Skip, len(s.want)):], s.q
	var got []contact
	for more := true; more && pages > 0; more, pages = q.After != "", pages-1 {
		var page Page[contact]
		var total int
		var err error
		if random.IntN(2) == 0 {
			page, err = s.List(s.r, q)
		} else if page, total, err = s.ListWithTotal(s.r, q); err == nil {
			s.counts("the total", total, s.want)
		}
		if err != nil {
			return err
		}
		got, q.After = append(got, page.Items...), page.Next
		if page.Items == nil || len(page.Items) > q.Limit ||
			q.After != "" && len(page.Items) < q.Limit ||
			!s.moves && (q.After == "") != (len(got) >= len(want)) {
			s.Fatalf("%s, %+v has a page of %d, with %d of %d so far",
				s.title, q, len(page.Items), len(got), len(want))
		}
	}
	if q.After == "" {
		s.same("the pages", got, want)
	} else if s.same("the pages", got, want[:len(got)]); random.IntN(2) == 0 {
		want = want[len(got):]
	} else {
		q.After = ""
	}
	if s.moves || random.IntN(2) == 0 {
		q.Limit = 0
	} else {
		want = want[:min(len(want), q.Limit)]
	}
	s.q = q
	all, err := kv.Collect(s.All(s.r, q))
	if err != nil {
		return err
	}
	s.same("All", all, want)
	count, err := s.Count(s.r, q)
	if err == nil {
		s.counts("Count", count, want)
	}
	return err
}

// readSpy sees which records a query reads, and runs a function before each read.
type readSpy struct {
	kv.Reader
	before func()
	sees   func(key []byte)
}

func (s readSpy) GetMany(keys [][]byte) ([]kv.Item, error) {
	s.before()
	for _, key := range keys {
		s.sees(key)
	}
	return s.Reader.GetMany(keys)
}

func (s readSpy) Scan(prefix []byte, opts ...kv.ScanOption) iter.Seq2[kv.Item, error] {
	return func(yield func(kv.Item, error) bool) {
		s.before()
		for it, err := range s.Reader.Scan(prefix, opts...) {
			if s.sees(it.Key); !yield(it, err) {
				return
			}
		}
	}
}

// screenModel has the records that the store must have.
type screenModel struct {
	*testing.T
	*screens
	n       *kv.Node
	all     map[Key]contact
	writers []*Table[contact]
	marked  map[Key]bool // at some time
}

// change writes or deletes a record in a transaction, and in a map.
func (m *screenModel) change(tx *kv.Tx, r *rand.Rand, no int, in map[Key]contact) error {
	c, writer := randomContact(r, oneOf(r, allOrgs), no), oneOf(r, m.writers)
	if r.IntN(5) == 0 {
		delete(in, c.id())
		return writer.Delete(tx, c.id())
	}
	in[c.id()], m.marked[c.id()] = c, m.marked[c.id()] || writer == m.old
	return writer.Put(tx, c)
}

func (m *screenModel) changeRestless(ctx context.Context, r *rand.Rand) error {
	return m.n.Transact(ctx, func(tx *kv.Tx) error {
		return m.change(tx, r, 8*r.IntN(mostContacts/8), map[Key]contact{})
	})
}

// present returns the records at the moment of a Reader. Only the restless ones come from there.
func (m *screenModel) present(r kv.Reader) (map[Key]contact, error) {
	var ids []Key
	for no := 0; no < mostContacts; no += 8 {
		ids = append(ids, K(ownOrg, no))
	}
	all, err := m.contacts.GetMany(r, ids...)
	for id, c := range m.all {
		if err == nil && !c.isRestless() {
			all[id] = c
		}
	}
	return all, err
}

func (m *screenModel) fill() {
	var contacts []contact
	for no := range mostContacts {
		c := randomContact(m.Rand, oneOf(m.Rand, allOrgs), no)
		m.all[c.id()], contacts = c, append(contacts, c)
		if list := m.IntN(40); list < 30 { // some have no contact; the lists differ in size
			m.lists = append(m.lists,
				listMember{oneOf(m.Rand, allOrgs), min(list/3, 2), no, m.IntN(2) == 0})
		}
	}
	must(m, put(m, m.n, m.contacts, contacts...))
	must(m, put(m, m.n, m.directory.members, m.lists...))
}

// besideWriter runs f while a goroutine changes the restless records.
func (m *screenModel) besideWriter(f func() error) error {
	random, stop := rand.New(rand.NewPCG(m.Uint64(), 0)), make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for range 30 {
			select {
			case <-stop:
				return
			default:
			}
			if err := m.changeRestless(m.Context(), random); err != nil {
				m.Error(err)
			}
		}
	})
	defer writer.Wait()
	defer close(stop)
	return f()
}

// spy returns a Reader that lets the test fail for a key of another tenant.
func (m *screenModel) spy(r kv.Reader, before func()) kv.Reader {
	l := m.contacts.core.Keys
	return readSpy{r, before, func(key []byte) {
		isData := bytes.Contains(key, []byte("/r/")) || bytes.Contains(key, []byte("/i/"))
		if !isData || bytes.Contains(key, []byte("/"+l.Stored(K(ownOrg).text))) {
			return
		}
		for id, wasMarked := range m.marked {
			if wasMarked && bytes.Equal(key, l.Record(id.text)) {
				return
			}
		}
		m.Errorf("a query has read %q", key)
	}}
}

func (m *screenModel) compareOne() error {
	c, q := m.screen()
	ctx, seed := m.Context(), m.Uint64()
	compare := func(r kv.Reader, pages int, moves bool, pending func(map[Key]contact) error) error {
		all, err := m.present(r)
		if err == nil && pending != nil {
			err = pending(all)
		}
		if err != nil {
			return err
		}
		return showing{m.T, c, r, q, c.shown(all, q.Reverse), moves}.
			compare(rand.New(rand.NewPCG(seed, 0)), pages)
	}
	switch m.IntN(8) {
	case 0:
		return m.besideWriter(func() error { return compare(m.n.Reader(ctx), 0, true, nil) })
	case 1:
		return m.besideWriter(func() error {
			return m.n.Snapshot(ctx, nil, func(tx *kv.ReadTx) error { return compare(tx, 4, false, nil) })
		})
	case 2: // a write between any two reads
		return compare(m.spy(m.n.Reader(ctx), func() { must(m, m.changeRestless(ctx, m.Rand)) }),
			0, true, nil)
	case 3:
		return compare(m.spy(m.n.Reader(ctx), func() {}), 4, false, nil)
	case 4, 5:
		var changed map[Key]contact
		err := m.n.Transact(ctx, func(tx *kv.Tx) error {
			return compare(tx, 2, false, func(all map[Key]contact) (err error) {
				for range 8 {
					err = errors.Join(err, m.change(tx, m.Rand, m.IntN(mostContacts), all))
				}
				changed = all
				return err
			})
		})
		m.all = maps.Clone(changed)
		return err
	}
	return compare(m.n.Reader(ctx), 6, false, nil)
}

func TestScreensAgainstALoop(t *testing.T) {
	testkit.Slow(t)
	for i, c := range []struct {
		name                          string
		partitioned, rolling, sweeper bool
		groups                        int // of two nodes each; 0 is one node with a directory
	}{
		{name: "on disk", partitioned: true},
		{name: "rolling update", partitioned: true, rolling: true},
		{name: "groups, rolling update", groups: 2, rolling: true},
		{name: "copy, sweeper", partitioned: true, groups: 1, rolling: true, sweeper: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(testseed.For(t), uint64(i)))
			kvtest.Bubble(t, func(t *testing.T) {
				m := &screenModel{T: t, screens: &screens{newDirectory(c.partitioned), random, nil},
					all: map[Key]contact{}, marked: map[Key]bool{}}
				if c.groups == 0 {
					m.n = kvtest.NewGroup(t, 1, kvtest.OnDisk()).Node(0)
				} else {
					group := kvtest.NewGroup(t, 2, kvtest.Split(c.groups))
					group.Network.Delay(cluster.NodeID(kvtest.ID(0)), cluster.NodeID(kvtest.ID(1)),
						10*time.Microsecond)
					m.n = group.Node(1)
				}
				if m.writers = []*Table[contact]{m.contacts}; c.rolling {
					m.writers = append(m.writers, m.contacts, m.old)
				}
				if !c.sweeper {
					m.contacts.core.Sweeping.Store(m.n, nil)
				}
				m.prepare(t, m.n)
				m.fill()
				for range testkit.BySize(25, 100, 1000) {
					must(t, m.compareOne())
				}
			})
		})
	}
}
