//go:build heavy

package sim

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// A lister pages through scans while groups split and move. Each page goes through another node,
// with another kind of read, and the cursor stays. Each page is checked by itself, from its cursor
// to its last key. So over all pages, each key that stays comes once, and in order.

const listerStream = 8200

// lumpKeys never change, and lie in three slots. So one group has a long run of neighbouring keys,
// more than a merge asks it for at first. Keys without a tag are spread too evenly for that.
const lumpKeys = 3 * 36

func lumpKey(i int) []byte { return fmt.Appendf(nil, "lump-{%c}-%d", 'a'+i%3, i) }

func (w *trial) seedLumps(ctx context.Context) {
	var lumps [3]kv.Batch // hosts may have several groups from the start
	for i := range lumpKeys {
		lumps[i%3].Set(lumpKey(i), nil)
		w.growth.lumps = append(w.growth.lumps, line{key: lumpKey(i)})
	}
	for i := range lumps {
		_, err := w.first().Write(ctx, &lumps[i])
		must(w.t, err)
	}
}

// listing is a scan that takes several pages.
type listing struct {
	family           string // "old" and "lump" stay, "line" grows, "doomed" shrinks
	prefix           []byte
	from, to, cursor []byte
	sorted, reverse  bool
}

func drawListing(r *rand.Rand) *listing {
	l := &listing{
		family: pick(r, "old", "lump", "lump", "line", "line", "doomed"),
		sorted: r.IntN(4) > 0, reverse: r.IntN(2) == 0,
	}
	l.prefix = []byte(l.family + pick(r, "-", "-", "-1", "-2"))
	keyOf := func(i int) []byte { return mainKey(l.family, i) }
	if l.family == "lump" {
		l.prefix, keyOf = []byte(pick(r, "lump-", "lump-", "lump-", "lump-{b}")), lumpKey
	}
	bound := func() []byte {
		key := keyOf(r.IntN(100))
		return pick(r, nil, nil, key, key[:len(key)-1])
	}
	if l.from, l.to = bound(), bound(); l.to != nil && bytes.Compare(l.from, l.to) > 0 {
		l.from, l.to = l.to, l.from
	}
	return l
}

func (l *listing) String() string {
	return fmt.Sprintf("prefix %q from %q to %q after %q (sorted %v, reverse %v)",
		l.prefix, l.from, l.to, l.cursor, l.sorted, l.reverse)
}

func (l *listing) options() []kv.ScanOption {
	opts := []kv.ScanOption{kv.After(l.cursor)}
	if l.from != nil || l.to != nil {
		opts = append(opts, kv.Between(l.from, l.to))
	}
	if l.sorted {
		opts = append(opts, kv.Sorted())
	}
	if l.reverse {
		opts = append(opts, kv.Reverse())
	}
	return opts
}

// compare is the order in which the keys have to come.
func (l *listing) compare(a, b []byte) int {
	if l.reverse {
		a, b = b, a
	}
	if l.sorted {
		return bytes.Compare(a, b)
	}
	return cmp.Or(cmp.Compare(cluster.KeySlot(a), cluster.KeySlot(b)), bytes.Compare(a, b))
}

// ahead returns the lines that belong to the listing, behind its cursor.
func (l *listing) ahead(lines []line) (out []line) {
	for _, e := range lines {
		if bytes.HasPrefix(e.key, l.prefix) && bytes.Compare(l.from, e.key) <= 0 &&
			(l.to == nil || bytes.Compare(e.key, l.to) < 0) &&
			(l.cursor == nil || l.compare(l.cursor, e.key) < 0) {
			out = append(out, e)
		}
	}
	return out
}

// promise is a kind of read, and what it has to show.
type promise struct {
	opts    []kv.ScanOption
	current bool            // it shows nothing whose deletion was acknowledged
	shows   func(line) bool // of the lines that were acknowledged when it began
}

func (w *trial) drawPromise(r *rand.Rand) promise {
	all, now := func(line) bool { return true }, time.Now()
	// What is there from the start has no time, and every member has it.
	switch x := r.IntN(12); {
	case x < 3:
		return promise{nil, true, all}
	case x < 6:
		return promise{[]kv.ScanOption{kv.Linearizable()}, true, all}
	case x < 7:
		return promise{[]kv.ScanOption{kv.LocalOnly()}, true, all}
	case x < 9:
		age := pick(r, 50*time.Millisecond, time.Minute)
		return promise{[]kv.ScanOption{kv.Stale(age)}, false,
			func(e line) bool { return e.acked.Before(now.Add(-age * 10 / 9)) }} // clocks drift
	case x < 11:
		own := w.someLine(r)
		return promise{[]kv.ScanOption{kv.AtLeast(own.version)}, false,
			func(e line) bool { return e.acked.IsZero() || e.version == own.version }}
	}
	return promise{[]kv.ScanOption{kv.EarlierData()}, false, func(line) bool { return false }}
}

type lister struct {
	w      *trial
	now    *listing // nil between two listings
	tried  []line   // the lines of the ledger, whatever has become of their writes
	doomed []line
}

func (w *trial) newLister() *lister {
	ls := &lister{w: w}
	for i := range doomedKeys {
		ls.doomed = append(ls.doomed, line{key: mainKey("doomed", i)})
	}
	return ls
}

// step asks for the next page, or counts it.
func (ls *lister) step(ctx context.Context, r *rand.Rand, n *kv.Node) {
	if ls.now == nil || r.IntN(20) == 0 {
		ls.now = drawListing(r)
	}
	// Do not wait long: the next node may answer.
	ctx, cancel := context.WithTimeout(ctx, pick(r, 100*time.Millisecond, time.Second))
	defer cancel()
	p, limit := ls.w.drawPromise(r), pick(r, 1, 2, 7, 20, 30, 0)
	if r.IntN(3) == 0 {
		p.opts = append(p.opts, kv.KeysOnly())
	}
	if r.IntN(5) == 0 {
		ls.count(ctx, n, p, limit)
	} else if ls.page(ctx, n, p, limit) == nil {
		ls.w.growth.pages.Add(1)
	}
}

// around runs a call, and returns the lines that it had to find, and those that it may have found.
func (ls *lister) around(p promise, call func()) (sure, possible []line) {
	g, book := &ls.w.growth, &ls.w.history.ledger
	book.mu.Lock()
	acked := book.order // is only appended to
	book.mu.Unlock()
	gone := g.deleted.Load()
	call()
	switch ls.now.family {
	case "old":
		sure, possible = g.old, g.old
	case "lump":
		sure, possible = g.lumps, g.lumps
	case "line":
		book.mu.Lock()
		for len(ls.tried) < len(book.lines) {
			ls.tried = append(ls.tried, line{key: mainKey("line", len(ls.tried))})
		}
		book.mu.Unlock()
		sure, possible = acked, ls.tried
	default: // the deletion of one more key may be under way
		sure, possible = ls.doomed[min(g.deleted.Load()+1, doomedKeys):], ls.doomed
		if p.current {
			possible = possible[gone:]
		}
	}
	sure = slices.DeleteFunc(ls.now.ahead(sure), func(e line) bool { return !p.shows(e) })
	return sure, ls.now.ahead(possible)
}

func (ls *lister) options(p promise, limit int) []kv.ScanOption {
	return append(append(ls.now.options(), p.opts...), kv.Limit(limit))
}

func (ls *lister) count(ctx context.Context, n *kv.Node, p promise, limit int) {
	var count int
	var err error
	sure, possible := ls.around(p, func() {
		count, err = n.Count(ctx, ls.now.prefix, ls.options(p, limit)...)
	})
	least, most := len(sure), len(possible)
	if limit > 0 {
		least, most = min(least, limit), min(most, limit)
	}
	if err == nil && (count < least || count > most) {
		ls.w.fail("Count of %v with %#v through %s is %d, want %d to %d",
			ls.now, p.opts, n.Status().ID, count, least, most)
	}
}

// page reads a page and moves the cursor. What comes before an error has to be right too.
func (ls *lister) page(ctx context.Context, n *kv.Node, p promise, limit int) (err error) {
	l := ls.now
	var items []kv.Item
	sure, possible := ls.around(p, func() {
		for it, failure := range n.Scan(ctx, l.prefix, ls.options(p, limit)...) {
			if err = failure; err == nil {
				items = append(items, it)
			}
		}
	})
	ended := err == nil && (limit == 0 || len(items) < limit)
	fault := l.check(items, ended, sure, possible)
	if limit > 0 && len(items) > limit {
		fault = fmt.Sprintf("yields %d entries", len(items))
	}
	if fault != "" {
		ls.w.fail("a scan of %v with limit %d and %#v through %s %s (error: %v)",
			l, limit, p.opts, n.Status().ID, fault, err)
	}
	if ended {
		ls.now = nil
	} else if len(items) > 0 {
		l.cursor = items[len(items)-1].Key
	}
	return err
}

// check says what is wrong with a page. ended means that the scan has found nothing behind it.
func (l *listing) check(items []kv.Item, ended bool, sure, possible []line) string {
	for i, it := range items {
		if i > 0 && l.compare(items[i-1].Key, it.Key) >= 0 {
			return fmt.Sprintf("yields %q behind %q", it.Key, items[i-1].Key)
		}
		if !slices.ContainsFunc(possible, func(e line) bool { return bytes.Equal(e.key, it.Key) }) {
			return fmt.Sprintf("yields %q, which is not there or was not asked for", it.Key)
		}
	}
	for _, e := range sure {
		i, found := slices.BinarySearchFunc(items, e.key,
			func(it kv.Item, key []byte) int { return l.compare(it.Key, key) })
		switch {
		case !found && (ended || i < len(items)):
			return fmt.Sprintf("leaves out %q", e.key)
		case found && !e.version.IsZero() && items[i].Version != e.version:
			return fmt.Sprintf("yields %q at %v, not at %v", e.key, items[i].Version, e.version)
		}
	}
	return ""
}

// listAtRest lists all lines in key order. Now the scan must not fail.
func (w *trial) listAtRest() {
	ls, r := w.newLister(), w.rng(listerStream+1)
	ls.now = &listing{family: "line", prefix: []byte("line-"), sorted: true}
	p := promise{current: true, shows: func(line) bool { return true }}
	if err := ls.page(within(w.t, time.Minute), w.someone(r), p, 0); err != nil {
		w.fail("the lines cannot be listed at rest: %v", err)
	}
}
