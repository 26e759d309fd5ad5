//go:build heavy

package apitest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// tap takes the events of a watch one by one, and keeps the copy that they make.
type tap struct {
	t    *testing.T
	next func() (kv.Event, error, bool)
	copy map[string]string
}

func newTap(t *testing.T, events iter.Seq2[kv.Event, error]) *tap {
	next, stop := iter.Pull2(events)
	t.Cleanup(stop)
	return &tap{t: t, next: next, copy: map[string]string{}}
}

func (w *tap) take() (e kv.Event, text string) {
	w.t.Helper()
	e, err, _ := w.next()
	must(w.t, err)
	switch {
	case e.Reset:
		clear(w.copy)
		return e, "reset"
	case e.Complete:
		return e, "complete"
	case e.Key == nil:
		return e, "progress"
	case e.Deleted:
		delete(w.copy, string(e.Key))
		return e, "-" + string(e.Key)
	}
	w.copy[string(e.Key)] = string(e.Value)
	return e, fmt.Sprintf("%s=%s", e.Key, e.Value)
}

// want checks the next events, and returns the last one.
func (w *tap) want(texts ...string) (e kv.Event) {
	w.t.Helper()
	for _, want := range texts {
		var got string
		if e, got = w.take(); got != want {
			w.t.Fatalf("event %.80q, want %.80q", got, want)
		}
	}
	return e
}

func (w *tap) until(want string) {
	w.t.Helper()
	for got := ""; got != want; {
		_, got = w.take()
	}
}

func (w *tap) ends(want error) error {
	w.t.Helper()
	e, err, _ := w.next()
	if !errors.Is(err, want) {
		w.t.Fatalf("event %+v, error %v; want %v", e, err, want)
	}
	if _, _, more := w.next(); more {
		w.t.Fatal("an event after the error")
	}
	return err
}

// holds compares the copy with the store.
func (w *tap) holds(n *kv.Node) {
	w.t.Helper()
	want := map[string]string{}
	for it, err := range n.Scan(w.t.Context(), nil, kv.Linearizable()) {
		must(w.t, err)
		want[string(it.Key)] = string(it.Value)
	}
	if !maps.Equal(w.copy, want) {
		w.t.Fatalf("the copy is %.20v, want %.20v", w.copy, want)
	}
}

// enact makes changes that are written as a tap shows them.
func enact(t *testing.T, n *kv.Node, changes ...string) {
	t.Helper()
	for _, c := range changes {
		if k, v, ok := strings.Cut(c, "="); ok {
			must(t, n.Set(t.Context(), []byte(k), []byte(v)))
		} else {
			must(t, n.Delete(t.Context(), []byte(c[1:])))
		}
	}
}

// watchedHalves returns a cluster in which node 0 has the keys "b" and "c", node 1 has "a" and "d",
// and the others are in no group.
func watchedHalves(t *testing.T, nodes int, opts ...kvtest.Option) *kvtest.Cluster {
	c := newCluster(t, nodes, append(opts, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))...)
	giveSlots(t, c, 0, cluster.Slots(0, 8191))
	giveSlots(t, c, 1, cluster.Slots(8192, 16383))
	return c
}

func giveSlots(t *testing.T, c *kvtest.Cluster, i int, slots cluster.SlotSet) {
	t.Helper()
	settle(t, c)
	_, err := c.Node(i).AssignSlots(t.Context(), slots)
	must(t, err)
	settle(t, c)
}

func logOf(bytes int64) kvtest.Option {
	return kvtest.WithOptions(func(_ int, o *kv.Options) { o.LogBytes = bytes })
}

func TestFollow(t *testing.T) {
	for i, name := range []string{"primary", "replica", "no group"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster(t, 3, logOf(8<<10))
				p := primary(t, c, 0)
				follow(t, c, 1, 0)
				ctx, n := within(t, time.Minute), c.Node(i)
				enact(t, p, "{k}1=x", "{k}2=", "other=x")
				w := newTap(t, n.Follow(ctx, []byte("{k}")))
				for _, text := range []string{"reset", "{k}1=x", "{k}2="} {
					if at := w.want(text).Position(); at != "" {
						t.Errorf("%s has the position %q", text, at)
					}
				}
				at := w.want("complete").Position()
				enact(t, p, "-{k}1", "other=y", "{k}3=z")
				w.want("-{k}1", "{k}3=z")
				newTap(t, n.Watch(ctx, []byte("{k}"), at, kv.AllGroups())).want("-{k}1")

				keys := newTap(t, n.Follow(ctx, []byte("{k}"), kv.KeysOnly()))
				if keys.want("reset", "{k}2=").Value != nil {
					t.Error("a value with KeysOnly")
				}
				enact(t, p, "-{k}2") // the log runs past this deletion
				fill(t, p, "other", 50, 1000)
				keys.want("{k}3=", "reset", "{k}3=", "complete")
				must(t, n.Close())
				keys.ends(kv.ErrClosed)
			})
		})
	}
}

// The scan shows b as it was before, and a as it was after the two changes. No version that it
// shows tells that the copy is of no single moment.
func TestFollowIsCompleteAtOneMoment(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		p := primary(t, c, 0)
		enact(t, p, "b=1", "a=1")
		fill(t, p, "{c}", 300, 1) // more than a page lies between them
		w := newTap(t, c.Node(1).Follow(within(t, time.Minute), nil))
		w.want("reset", "b=1")
		enact(t, p, "b=2", "-a")
		w.until("complete")
		w.holds(p)
	})
}

func TestFollowDropsWhatAForcedFailoverDrops(t *testing.T) {
	for _, complete := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			c, ctx := newCluster(t, 3), within(t, time.Hour)
			p := primary(t, c, 0)
			r := follow(t, c, 1, 0)
			enact(t, p, "b=kept")
			w := newTap(t, c.Node(2).Follow(ctx, nil))
			w.want("reset")
			c.Network.Partition("n1", "n2")
			enact(t, p, "b=dropped")
			if w.want("b=dropped"); complete {
				w.until("complete")
			}
			c.Kill(0)
			_, err := r.Failover(ctx, kv.FailoverOptions{Force: true})
			must(t, err)
			w.want("reset", "b=kept", "complete")
		})
	}
}

// The failover comes after the scan and both commit points, but before the log between them.
func TestFollowFailoverJustBeforeComplete(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := newCluster(t, 3), within(t, time.Minute)
		p := primary(t, c, 0)
		r := follow(t, c, 1, 0)
		w := newTap(t, c.Node(2).Follow(ctx, nil))
		w.want("reset")
		c.Network.Partition("n1", "n2")
		enact(t, p, "b=dropped")
		c.Network.Intercept(func(_, _ cluster.NodeID, p transport.Protocol, f *transport.Frame) (
			pass transport.Verdict,
		) {
			if p == "watch" && strings.Contains(string(f.Body), "dropped") {
				f.Body = nil
			}
			return pass
		})
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { w.want("b=dropped", "reset", "complete") })
		time.Sleep(time.Second)
		c.Kill(0)
		_, err := r.Failover(ctx, kv.FailoverOptions{Force: true})
		must(t, err)
	})
}

func TestFollowEndsWithTheOnlyDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var broken atomic.Bool
		c := newCluster(t, 1, kvtest.OnDisk(), kvtest.WithOptions(func(_ int, o *kv.Options) {
			testcluster.SetCommit(o, func() error {
				if broken.Load() {
					return errPlanned
				}
				return nil
			})
		}))
		n, ctx := primary(t, c, 0), within(t, time.Minute)
		w := newTap(t, n.Follow(ctx, nil))
		w.want("reset", "complete")
		broken.Store(true)
		_ = n.Set(ctx, []byte("k"), nil)
		w.ends(kv.ErrStorage)
	})
}

func TestFollowOverTCP(t *testing.T) {
	testkit.RealTime(t)
	ctx, coordinator := within(t, time.Minute), cluster.NewMemory(cluster.WithLease(time.Minute))
	defer coordinator.Close()
	var nodes []*kv.Node
	for _, id := range []cluster.NodeID{"n1", "n2"} {
		tr, err := transport.ListenTCP("127.0.0.1:0", transport.TCPOptions{NodeID: id, ClusterID: "c"})
		must(t, err)
		defer tr.Close()
		n, err := kv.Open(ctx, kv.Options{ID: string(id), Transport: tr, Coordinator: coordinator,
			LinkTimeout: time.Minute})
		must(t, err)
		defer n.Close()
		nodes = append(nodes, n)
	}
	must(t, nodes[0].Join(ctx, "main"))
	enact(t, nodes[0], "a=1")
	w := newTap(t, nodes[1].Follow(ctx, nil))
	w.want("reset", "a=1", "complete")
	fill(t, nodes[0], "k", 200, 5000)
	enact(t, nodes[0], "-a")
	w.until("-a")
	w.holds(nodes[0])
}

func TestFollowWhileSlotsMove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := watchedHalves(t, 3), within(t, time.Minute)
		n, ofB := c.Node(2), cluster.Slots(0, 4095)
		enact(t, n, "a=1", "b=1")
		w := newTap(t, n.Follow(ctx, nil))
		w.want("reset", "b=1", "a=1", "complete")
		must(t, c.Node(0).ReleaseSlots(ctx, ofB))
		settle(t, c)
		newTap(t, n.Follow(within(t, 10*time.Second), nil)).ends(context.DeadlineExceeded)
		enact(t, n, "a=2")
		w.want("a=2")
		giveSlots(t, c, 2, ofB)
		w.want("reset", "a=2", "complete")
		enact(t, n, "b=2")
		w.want("b=2")
	})
}

// Writers count upwards in two groups while links break and both primaries are killed.
func TestFollowUnderFaults(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	bubble(t, func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		c, ctx := watchedHalves(t, 5), within(t, time.Hour)
		follow(t, c, 2, 0)
		follow(t, c, 3, 1)
		n := c.Node(2 + rnd.IntN(3))
		w := newTap(t, n.Follow(ctx, nil))
		w.want("reset", "complete")
		kills := []int{rnd.IntN(200), rnd.IntN(200)}
		var seen, acked []string
		var wg sync.WaitGroup
		wg.Go(func() {
			for w.copy["a"] != "end" || w.copy["b"] != "end" {
				before := maps.Clone(w.copy)
				e, text := w.take()
				if seen = append(seen, text); string(e.Value) <= before[string(e.Key)] {
					t.Errorf("%s after %v", text, before)
				}
			}
		})
		for i := range 200 {
			if victim := slices.Index(kills, i); victim >= 0 {
				c.Kill(victim)
			}
			if rnd.IntN(10) == 0 {
				c.Network.Cut("n5", cluster.NodeID(kvtest.ID(rnd.IntN(4))))
			}
			k, v := []byte{"abcd"[rnd.IntN(4)]}, fmt.Appendf(nil, "%03d", i)
			if n.Set(ctx, k, v) == nil {
				acked = append(acked, fmt.Sprintf("%s=%s", k, v))
			}
			time.Sleep(time.Duration(rnd.IntN(20)) * time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		enact(t, n, "a=end", "b=end")
		wg.Wait()
		w.holds(n)
		for _, text := range acked {
			if !slices.Contains(seen, text) {
				t.Errorf("%s was left out", text)
			}
		}
	})
}
