//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

type member struct {
	Tenant, ID, Next int
	Email            string
}

// requestsOf returns how many requests f sends from one host to others.
func requestsOf(c *kvtest.Hosts, host int, f func()) int {
	var count atomic.Int32
	synctest.Wait()
	newTap(c.Network, func(string) {}).on(func(s sighting) bool {
		if s.from == host {
			count.Add(1)
		}
		return false
	}, nil)
	defer c.Network.Intercept(nil)
	f()
	synctest.Wait()
	return int(count.Load())
}

// On a host with a copy, a transaction takes one request however much it reads. So does a page.
func TestOneRequestOnAHostWithACopy(t *testing.T) {
	for _, spread := range []bool{false, true} {
		t.Run(fmt.Sprint("Spread=", spread), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { countRequests(t, spread) })
		})
	}
}

func countRequests(t *testing.T, spread bool) {
	const tenant = 7
	c := kvtest.NewHosts(t, 3,
		kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Spread = spread }))
	c.Settle()
	ctx, jobs := t.Context(), kvqueue.New[int]("welcome", kvqueue.Options{})
	members := kvtable.New("members", func(m member) kvtable.Key { return kvtable.K(m.Tenant, m.ID) },
		kvtable.Options[member]{Partitioned: spread})
	byEmail := members.Unique("email", func(m member) kvtable.Key { return kvtable.K(m.Tenant, m.Email) })
	testcluster.Must(t, members.Prepare(ctx, c.Node(0)))
	insert := func(tx *kv.Tx, first int) (err error) {
		for id := first; id < first+40 && err == nil; id++ {
			err = members.Insert(tx, member{tenant, id, id + 1, fmt.Sprint(id, "@example.com")})
		}
		return err
	}
	testcluster.Must(t, c.Node(0).Transact(ctx, func(tx *kv.Tx) error { return insert(tx, 0) }))
	if groups := len(c.Node(0).Coordinator().View().Groups); groups > 1 != spread {
		t.Fatalf("the cluster has %d groups", groups)
	}
	var counts []int
	for host := range c.Len() {
		n := c.Node(host)
		time.Sleep(time.Second)
		counts = append(counts, requestsOf(c, host, func() {
			testcluster.Must(t, n.Transact(ctx, func(tx *kv.Tx) (err error) {
				for m := (member{}); m.Next < 40 && err == nil; {
					m, err = members.Get(tx, kvtable.K(tenant, m.Next))
				}
				for i := range 5 {
					option := kvqueue.Unique(fmt.Sprint(host, "/", i))
					if spread {
						option = kvqueue.Lane(tenant)
					}
					err = errors.Join(err, jobs.Put(tx, i, option))
				}
				return errors.Join(err, insert(tx, 100*(host+1)))
			}))
		}), requestsOf(c, host, func() {
			page, err := byEmail.List(n.Reader(ctx), kvtable.Query{Prefix: kvtable.K(tenant), Limit: 50})
			if testcluster.Must(t, err); len(page.Items) != 50 {
				t.Errorf("the page has %d records", len(page.Items))
			}
		}))
	}
	if slices.Sort(counts); !slices.Equal(counts, []int{0, 0, 1, 1, 1, 1}) {
		t.Errorf("a transaction and a page on each of three hosts take %v requests", counts)
	}
}

// Callers on all hosts raise one counter, and read twenty other keys. The key is locked for one
// round trip and a commit, and no host's callers starve.
func TestBusyKeyServesAllHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, key := kvtest.NewGroup(t, 3), []byte("counter")
		for i := range 3 {
			c.Network.Delay(nodeID(i), nodeID((i+1)%3), time.Millisecond/2)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var done [3]atomic.Int32
		var callers sync.WaitGroup
		for i, began := 0, time.Now(); i < 12; i++ {
			callers.Go(func() {
				for ; time.Since(began) < time.Second/2; done[i%3].Add(1) {
					if err := c.Node(i%3).Transact(ctx, func(tx *kv.Tx) error {
						value, err := byGet(tx, key)
						number, _ := strconv.Atoi(value)
						tx.Set(key, fmt.Append(nil, number+1))
						for line := 0; line < 20 && err == nil; line++ {
							_, err = byGet(tx, fmt.Append(nil, "order/", number, "/", line))
						}
						return err
					}); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		callers.Wait()
		counts := []int32{done[0].Load(), done[1].Load(), done[2].Load()}
		t.Log("calls of each host:", counts)
		got, _ := c.Node(0).Get(ctx, key)
		if string(got) != fmt.Sprint(counts[0]+counts[1]+counts[2]) || slices.Min(counts) < 30 {
			t.Errorf("the hosts have had %v calls, and the counter is %s", counts, got)
		}
	})
}

// A short loop takes one request, and so do hundreds of small records. A longer loop starts again
// in a snapshot: it looks for the last key, reads the records, and releases the snapshot.
func TestRequestsOfAWorkerForManyRecords(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const count = 600
		c, ctx := withWorker(t, 1), t.Context()
		members := kvtable.New("members",
			func(m member) kvtable.Key { return kvtable.K(m.Tenant, m.ID) },
			kvtable.Options[member]{Partitioned: true})
		testcluster.Must(t, members.Prepare(ctx, c.Node(leader)))
		var ids []kvtable.Key
		testcluster.Must(t, c.Node(leader).Transact(ctx, func(tx *kv.Tx) (err error) {
			ids = nil
			for id := range count {
				ids = append(ids, kvtable.K(1, id))
				err = errors.Join(err, members.Put(tx, member{Tenant: 1, ID: id}))
			}
			return err
		}))
		var requests atomic.Int32
		c.Network.Intercept(
			func(from, _ cluster.NodeID, _ transport.Protocol, f *transport.Frame) transport.Verdict {
				if from == nodeID(1) && len(f.Head) == requestHead && f.Head[0] <= reqOnce {
					requests.Add(1)
				}
				return transport.Pass
			})
		from := c.Node(1).Reader(ctx)
		_, err := members.Count(from, kvtable.Query{Prefix: kvtable.K(1), Until: kvtable.K(1)})
		testcluster.Must(t, err) // the first query with a bound looks at the types of stored keys
		takeRequests := func() int32 {
			synctest.Wait() // a snapshot is released in the background
			return requests.Swap(0)
		}
		takeRequests()
		found, err := members.GetMany(from, ids...)
		if sent := takeRequests(); err != nil || len(found) != count || sent != 1 {
			t.Errorf("GetMany finds %d records with %d requests: %v", len(found), sent, err)
		}
		for until, want := range map[int]int32{50: 1, 200: 1, count: 4} {
			seen := 0
			for m, err := range members.All(from,
				kvtable.Query{Prefix: kvtable.K(1), Until: kvtable.K(until)}) {
				if err != nil || m.ID != seen {
					t.Fatalf("record %d is %v: %v", seen, m, err)
				}
				seen++
			}
			if sent := takeRequests(); seen != until || sent != want {
				t.Errorf("All finds %d of %d records with %d requests", seen, until, sent)
			}
		}
	})
}
