//go:build heavy

package tablesim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// TestReferencesAndNumbers lets writers race on three hosts with two groups, and kills primaries
// meanwhile. No snapshot shows a reference that dangles. No number is given twice, or left out.
func TestReferencesAndNumbers(t *testing.T) {
	testkit.Slow(t)
	for run := range testkit.BySize(2, 4, 40) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { newOffice(t, run%2 == 0).run(testseed.For(t)) })
		})
	}
}

const officeOrgs = 3

// item is a record of any table of an office. Parent is an agent or a ticket.
type item struct{ Org, No, Parent int64 }

func (v item) org() kvtable.Key    { return kvtable.K(v.Org) }
func (v item) id() kvtable.Key     { return kvtable.K(v.Org, v.No) }
func (v item) parent() kvtable.Key { return kvtable.K(v.Org, v.Parent) }

type office struct {
	*testing.T
	events                          rig.Tally
	hosts                           *kvtest.Hosts
	orgs, agents, tickets, comments *kvtable.Table[item]
	numbers                         *kvtable.Sequence
	acknowledged                    sync.Map // the IDs of tickets
}

func newOffice(t *testing.T, partitioned bool) *office {
	opts := kvtable.Options[item]{Partitioned: partitioned}
	o := &office{T: t, orgs: kvtable.New("orgs", item.org, opts),
		agents: kvtable.New("agents", item.id, opts), tickets: kvtable.New("tickets", item.id, opts),
		comments: kvtable.New("comments", item.id, opts)}
	kvtable.Refer(o.agents, "org", o.orgs, item.org, kvtable.Cascade)
	kvtable.Refer(o.tickets, "org", o.orgs, item.org, kvtable.Cascade)
	kvtable.Refer(o.tickets, "agent", o.agents, item.parent, kvtable.Restrict)
	kvtable.Refer(o.comments, "ticket", o.tickets, item.parent, kvtable.Cascade)
	o.numbers = kvtable.NewSequence("numbers", o.tickets)
	o.hosts = hostsWithTwoGroups(t)
	for _, table := range []*kvtable.Table[item]{o.orgs, o.agents, o.tickets, o.comments} {
		o.check(table.Prepare(t.Context(), o.hosts.Node(0)))
	}
	for i := range 3 {
		o.hosts.SlowLink(i, (i+1)%3, 5*time.Millisecond) // so that calls overlap
	}
	return o
}

// hostsWithTwoGroups lets the two hosts of one zone share the leading, and then ends the balancing.
func hostsWithTwoGroups(t *testing.T) *kvtest.Hosts {
	c := kvtest.NewHosts(t, 3, kvtest.WithHostOptions(func(i int, o *kvhost.Options) {
		o.Zone, o.PrimaryZone = fmt.Sprint(i/2), "0"
		o.SplitFloor = 1
	}))
	var err error
	for i := range 200 {
		key := fmt.Appendf(nil, "ballast/%d", i)
		err = errors.Join(err, c.Node(0).Set(t.Context(), key, make([]byte, 500)))
	}
	err = errors.Join(err, c.Host(0).SetSpread(t.Context(), true))
	c.Settle()
	if err := errors.Join(err, c.Host(0).SetSpread(t.Context(), false)); err != nil {
		t.Fatal(err)
	}
	return c
}

func (o *office) check(err error) {
	if o.Helper(); err != nil {
		o.Fatal(err)
	}
}

func (o *office) run(seed uint64) {
	ctx, stop := context.WithCancel(o.Context())
	var clients sync.WaitGroup
	for client := range uint64(9) {
		r := rand.New(rand.NewPCG(seed, client))
		clients.Go(func() {
			for ctx.Err() == nil {
				call, cancel := context.WithTimeout(ctx, 3*time.Second)
				o.step(call, o.hosts.Node(int(client%3)), r)
				cancel()
				time.Sleep(rig.Between(r, 0, 200*time.Millisecond))
			}
		})
	}
	for kill := range 2 {
		time.Sleep(time.Second)
		groups := slices.Collect(maps.Values(o.hosts.Node(0).View().Groups))
		if len(groups) != 2 || len(groups[kill].Members) != 3 {
			o.Errorf("got the groups %+v, want two with three copies", groups)
			break
		}
		primary := o.hostOf(groups[kill].Primary.Node)
		o.hosts.Kill(primary)
		time.Sleep(3 * time.Second)
		o.hosts.Start(primary)
		o.hosts.Ready()
	}
	for end := time.Now().Add(time.Minute); o.missed() != nil && time.Now().Before(end); {
		time.Sleep(time.Second)
	}
	stop()
	clients.Wait()
	o.hosts.Settle()
	o.check(o.compareReferences(o.Context(), o.hosts.Node(0)))
	o.compareNumbers()
	o.Log(len(o.hosts.Node(0).View().Groups), "groups:", &o.events)
	if missed := o.missed(); missed != nil {
		o.Errorf("the run had no %s", missed)
	}
}

// missed returns the events that a run needs, and has not had yet.
func (o *office) missed() []string {
	return o.events.Missing("tickets", "dangling", "referenced", "snapshots")
}

func (o *office) hostOf(node cluster.NodeID) int {
	for i := range o.hosts.Len() {
		for _, n := range o.hosts.Host(i).Nodes() {
			if n.Status().ID == string(node) {
				return i
			}
		}
	}
	o.Fatalf("no host has the node %s", node)
	return 0
}

func (o *office) step(ctx context.Context, n *kv.Node, r *rand.Rand) {
	v := item{Org: r.Int64N(officeOrgs), No: r.Int64N(3), Parent: r.Int64N(3)}
	newest := func(tx *kv.Tx) item { // without a conflict, which would stand in for the reference
		page, _ := o.tickets.List(tx.Peek(), kvtable.Query{Prefix: v.org(), Reverse: true, Limit: 1})
		return append(page.Items, v)[0]
	}
	var err error
	switch what := r.IntN(24); {
	case what < 7:
		err = o.open(ctx, n, v)
	case what < 11:
		err = n.Transact(ctx, func(tx *kv.Tx) error {
			return errors.Join(o.orgs.Put(tx, v), o.agents.Put(tx, v))
		})
	case what < 15:
		err = n.Transact(ctx, func(tx *kv.Tx) error {
			return o.comments.Put(tx, item{v.Org, r.Int64N(50), newest(tx).No})
		})
	case what < 18:
		err = n.Transact(ctx, func(tx *kv.Tx) error { return o.tickets.Delete(tx, newest(tx).id()) })
	case what < 21:
		err = n.Transact(ctx, func(tx *kv.Tx) error { return o.agents.Delete(tx, v.id()) })
	case what < 22:
		_, err = o.orgs.DeleteAll(ctx, n, kvtable.Query{Prefix: v.org()})
		if errors.Is(err, kvtable.ErrReferenced) {
			o.Errorf("DeleteAll got %v, but nothing outside the tenant refers to it", err)
		}
	default:
		err = o.compareReferences(ctx, n)
	}
	if errors.Is(err, kvtable.ErrDangling) {
		o.events.Add("dangling")
	} else if errors.Is(err, kvtable.ErrReferenced) {
		o.events.Add("referenced")
	}
}

// open also counts each number in a plain key, which outlives the ticket.
func (o *office) open(ctx context.Context, n *kv.Node, v item) error {
	err := n.Transact(ctx, func(tx *kv.Tx) (err error) {
		if v.No, err = o.numbers.Next(tx, v.org()); err != nil {
			return err
		}
		tx.Add(givenKey(v.Org, v.No), 1)
		return o.tickets.Put(tx, v)
	})
	if err == nil {
		o.events.Add("tickets")
		if _, twice := o.acknowledged.LoadOrStore([2]int64{v.Org, v.No}, nil); twice {
			o.Errorf("%+v was acknowledged twice", v)
		}
	}
	return err
}

func givenKey(org, no int64) []byte { return fmt.Appendf(nil, "given/%d/%06d", org, no) }

func (o *office) compareNumbers() {
	r, given := o.hosts.Node(0).Reader(o.Context(), kv.Linearizable()), [officeOrgs]int64{}
	for org := range int64(officeOrgs) {
		for it, err := range r.Scan(fmt.Appendf(nil, "given/%d/", org)) {
			o.check(err)
			given[org]++
			if want := givenKey(org, given[org]); string(it.Key) != string(want) ||
				string(it.Value) != "1" {
				o.Fatalf("got %s %s times, want %s once", it.Key, it.Value, want)
			}
		}
	}
	for id := range o.acknowledged.Range {
		if id := id.([2]int64); id[1] > given[id[0]] {
			o.Errorf("the acknowledged ticket %v is missing", id)
		}
	}
}

func (o *office) compareReferences(ctx context.Context, n *kv.Node) error {
	return n.Snapshot(ctx, []byte("kvtable/"), func(tx *kv.ReadTx) error {
		for _, ref := range []struct {
			from, to *kvtable.Table[item]
			id       func(item) kvtable.Key
		}{{o.agents, o.orgs, item.org}, {o.tickets, o.orgs, item.org},
			{o.tickets, o.agents, item.parent}, {o.comments, o.tickets, item.parent}} {
			for child, err := range ref.from.All(tx, kvtable.Query{}) {
				if err == nil {
					_, err = ref.to.Get(tx, ref.id(child))
				}
				if errors.Is(err, kv.ErrNotFound) {
					o.Errorf("%+v of %s dangles", child, ref.from.Prefix())
				} else if err != nil {
					return err
				}
			}
		}
		o.events.Add("snapshots")
		return nil
	})
}
