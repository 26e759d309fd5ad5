//go:build heavy

package tablesim

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// TestTenantsStayApart makes random calls that name one of three tenants. Each is refused, or
// neither shows nor changes anything of the other two.
func TestTenantsStayApart(t *testing.T) {
	for seed := range testkit.BySize(4, 20, 300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				h := newHouse(t, uint64(seed))
				for range 150 {
					h.tenant = tenantNames[h.rand.IntN(len(tenantNames))]
					before := h.others()
					[]func(){h.list, h.list, h.total, h.deleteAll, h.job, h.schedule}[h.rand.IntN(6)]()
					if after := h.others(); after != before {
						t.Fatalf("%s has changed the others from\n%s\nto\n%s", h.call, before, after)
					}
				}
				if h.refused == 0 || h.shown == 0 || h.deleted == 0 {
					t.Errorf("%d calls were refused, %d things shown, and %d records deleted",
						h.refused, h.shown, h.deleted)
				}
			})
		})
	}
}

// Each name begins with the one before, and the tenants' IDs look like tenants.
var (
	tenantNames = []string{"re", "red", "red}2"}
	noteNames   = []string{"", "a", "re", "red", "z"}
)

type note struct{ Tenant, ID, Label string }

type noteSource interface {
	List(kv.Reader, kvtable.Query) (kvtable.Page[note], error)
	All(kv.Reader, kvtable.Query) iter.Seq2[note, error]
	Count(kv.Reader, kvtable.Query) (int, error)
}

// house has the tenants' records and jobs.
type house struct {
	*testing.T
	rand        *rand.Rand
	node        *kv.Node
	partitioned bool
	notes       *kvtable.Table[note]
	byLabel     *kvtable.Index[note]
	sum         *kvtable.Sum[note]
	jobs        *kvqueue.Queue[string] // the value is the tenant
	cursors     []string               // of any tenant

	tenant, call            string // of the present step
	refused, shown, deleted int
}

func newHouse(t *testing.T, seed uint64) *house {
	n, err := kv.Open(t.Context(), kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	h := &house{T: t, rand: rand.New(rand.NewPCG(seed, 0)), node: n, partitioned: seed%4 != 0,
		jobs: kvqueue.New[string]("jobs", kvqueue.Options{}), cursors: []string{""}}
	h.notes = kvtable.New("notes", func(v note) kvtable.Key { return kvtable.K(v.Tenant, v.ID) },
		kvtable.Options[note]{Partitioned: h.partitioned})
	label := func(v note) kvtable.Key { return kvtable.K(v.Tenant, v.Label) }
	h.byLabel = h.notes.Index("label", label)
	h.sum = h.notes.Sum("sum", func(v note) (kvtable.Key, int64) { return label(v), 1 })
	h.check(h.notes.Prepare(t.Context(), n))
	for _, h.tenant = range tenantNames {
		h.fill()
	}
	return h
}

func (h *house) check(err error) {
	if h.Helper(); err != nil {
		h.Fatalf("%s: %v", h.call, err)
	}
}

func (h *house) transact(f func(tx *kv.Tx) error) { h.check(h.node.Transact(h.Context(), f)) }
func (h *house) reader() kv.Reader                { return h.node.Reader(h.Context()) }
func (h *house) name() string                     { return noteNames[h.rand.IntN(len(noteNames))] }
func (h *house) oneIn(n int) bool                 { return h.rand.IntN(n) == 0 }

func (h *house) fill() {
	for _, id := range noteNames {
		v := note{h.tenant, id, h.name()}
		h.transact(func(tx *kv.Tx) error { return h.notes.Put(tx, v) })
	}
}

// passes reports whether a call has succeeded. It may only be refused as invalid.
func (h *house) passes(err error) bool {
	if errors.Is(err, kv.ErrInvalid) {
		h.refused++
		return false
	}
	h.check(err)
	return true
}

func (h *house) shows(tenant any) {
	if h.shown++; tenant != h.tenant {
		h.Fatalf("%s shows something of %q to %q", h.call, tenant, h.tenant)
	}
}

// query names the tenant by Prefix, or by bounds of several parts in a partitioned table.
func (h *house) query() (q kvtable.Query) {
	byPrefix := !h.partitioned || h.oneIn(2)
	if byPrefix {
		q.Prefix = kvtable.K(h.tenant)
	}
	bounds := []*kvtable.Key{&q.From, &q.To, &q.Since, &q.Until}
	needed := h.rand.IntN(len(bounds))
	for i, bound := range bounds {
		switch isRest := i >= 2; {
		case !h.oneIn(3) && (byPrefix || i != needed):
		case byPrefix && isRest != h.oneIn(6): // at times the wrong kind of bound
			*bound = kvtable.K(h.name())
		default:
			*bound = kvtable.K(h.tenant, h.name())
		}
	}
	if h.oneIn(4) {
		q.StartsWith = h.name()
	}
	if h.oneIn(4) {
		q.After = h.cursors[h.rand.IntN(len(h.cursors))]
	}
	q.Reverse = h.oneIn(2)
	q.Limit = h.rand.IntN(4)
	h.call = fmt.Sprintf("%+v", q)
	return q
}

func (h *house) list() {
	q := h.query()
	labelled := func(v note) bool { return v.Label != "" }
	sources := []noteSource{h.notes, h.byLabel, h.notes.Where(labelled), h.byLabel.Where(labelled)}
	source := sources[h.rand.IntN(len(sources))]
	if !q.Prefix.IsZero() && h.oneIn(4) {
		source = h.byLabel.In(q.Prefix)
		q.Prefix = kvtable.Key{}
	}
	page, err := source.List(h.reader(), q)
	if !h.passes(err) {
		return
	}
	h.cursors = append(h.cursors, page.Next)
	for _, v := range page.Items {
		h.shows(v.Tenant)
	}
	q.Limit = 0
	own := 0
	for v, err := range source.All(h.reader(), q) {
		h.check(err)
		h.shows(v.Tenant)
		own++
	}
	if count, err := source.Count(h.reader(), q); count != own || err != nil {
		h.Fatalf("%s counts %d, %v; want %d", h.call, count, err, own)
	}
}

func (h *house) total() {
	for total, err := range h.sum.All(h.reader(), h.query()) {
		if h.passes(err) {
			h.shows(total.Key.Parts()[0])
		}
	}
}

func (h *house) deleteAll() {
	deleteAll := h.notes.DeleteAll
	if h.oneIn(2) {
		deleteAll = h.byLabel.DeleteAll
	}
	deleted, err := deleteAll(h.Context(), h.node, h.query())
	if h.passes(err) {
		h.deleted += deleted
		h.fill()
	}
}

// job puts a job with a key that all tenants use. At times it cancels the jobs of the lane.
func (h *house) job() {
	keys := []func(string) kvqueue.PutOption{kvqueue.Unique, kvqueue.Coalesce}
	key := keys[h.rand.IntN(len(keys))](tenantNames[h.rand.IntN(2)])
	delay := kvqueue.Delay(time.Duration(1+h.rand.IntN(9)) * time.Hour)
	h.call = "a job"
	h.transact(func(tx *kv.Tx) error {
		added, err := h.jobs.Add(tx, h.tenant, key, delay, kvqueue.Lane(h.tenant))
		h.check(err)
		j, err := h.jobs.Get(tx, added.ID)
		h.shows(j.Value)
		return err
	})
	for j, err := range h.jobs.List(h.reader(), kvqueue.Filter{Lane: h.tenant}) {
		h.check(err)
		if h.shows(j.Value); h.oneIn(4) {
			h.transact(func(tx *kv.Tx) error { return h.jobs.Cancel(tx, j.ID) })
		}
	}
}

func (h *house) schedule() {
	lane, stops := kvqueue.Lane(h.tenant), h.oneIn(2)
	s := kvqueue.Schedule{Cron: fmt.Sprintf("0 9 %d * *", 1+h.rand.IntN(9))}
	h.call = "a schedule"
	h.transact(func(tx *kv.Tx) error {
		err := h.jobs.RepeatTx(tx, "bill", s, h.tenant, lane)
		if err != nil || !stops {
			return err
		}
		return h.jobs.StopRepeatingTx(tx, "bill", lane)
	})
}

// others returns all that the other tenants have.
func (h *house) others() string {
	var all strings.Builder
	add := func(tenant, what any, err error) {
		if h.check(err); tenant != h.tenant {
			fmt.Fprintf(&all, "%+v\n", what)
		}
	}
	for _, source := range []noteSource{h.notes, h.byLabel} {
		for v, err := range source.All(h.reader(), kvtable.Query{}) {
			add(v.Tenant, v, err)
		}
	}
	for total, err := range h.sum.All(h.reader(), kvtable.Query{}) {
		h.check(err)
		add(total.Key.Parts()[0], total, nil)
	}
	for j, err := range h.jobs.List(h.reader(), kvqueue.Filter{}) {
		add(j.Value, j, err)
	}
	for s, err := range h.jobs.Schedules(h.reader()) {
		add(s.Value, s, err)
	}
	return all.String()
}
