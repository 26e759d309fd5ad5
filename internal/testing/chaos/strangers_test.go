//go:build unix

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Force lets a node follow the group, and promotes it by force at once, before it can have got
// anything. Held is what it holds afterwards if that was carried out, and -1 if it was refused.
func (s *service) Force(timeout time.Duration, held *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	*held = -1
	g, ok := s.h.node.View().GroupNamed(group)
	if !ok {
		return errors.New("the group is not there")
	}
	if err := s.h.node.Replicate(ctx, string(g.Primary.Node), kv.Async()); err != nil {
		return err
	}
	if _, err := s.h.node.Failover(ctx, kv.FailoverOptions{Force: true}); err != nil {
		return nil //nolint:nilerr // refused: that is an answer
	}
	all := map[string]string{}
	err := s.Dump(0, &all)
	*held = len(all)
	return err
}

// A node that led slots of its own leaves them, joins the group, and is promoted by force by an
// operator who does not look first. What the group acknowledged is still there, on every member.
func TestForcedStranger(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(seed(t), 2))
	f := newFleet(t, 3)
	f.settled(time.Minute)
	away := Order{Last: uint16(cluster.NumSlots / 2)} // the slots that the stranger leads
	var kept []string
	for i := range 200 {
		if key := fmt.Sprint("k", i); uint16(cluster.KeySlot([]byte(key))) > away.Last {
			f.set(0, key, "v")
			kept = append(kept, key)
		}
	}
	p := f.procs[2]
	for range testkit.BySize(1, 1, 3) {
		if f.primary() == 2 {
			must(t, p.call("HandOver", Heir{Timeout: 10 * time.Second}, new(int), 20*time.Second))
			f.settled(time.Minute)
		}
		f.order("detach", away, 2)
		f.order("reset", away, 2) // its slots begin empty
		f.order("release", away, f.primary())
		f.order("assign", away, 2)
		own := 0
		for i := 0; own < 20; i++ {
			if key := fmt.Sprint("own", i); uint16(cluster.KeySlot([]byte(key))) <= away.Last {
				f.set(2, key, "v")
				own++
			}
		}
		for _, kind := range []string{"release", "detach"} {
			f.order(kind, away, 2)
		}
		l := f.links[[2]int{2, f.primary()}]
		l.set(func() { l.rate = 100_000 })
		held := 0
		must(t, p.call("Force", 10*time.Second, &held, 20*time.Second))
		l.heal()
		if held >= 0 && held < own {
			t.Errorf("%d entries are left of %d, after a promotion by force", held, own)
		}
		if rnd.IntN(2) == 0 {
			p.kill()
			must(t, p.start())
		}
		must(t, f.assigned(time.Minute))
		f.settled(time.Minute)
	}
	end := f.same(30 * time.Second)
	for _, key := range kept {
		if _, there := end[key]; !there {
			t.Errorf("%s was acknowledged, and is not there", key)
		}
	}
}

func (f *fleet) set(i int, key, value string) {
	f.t.Helper()
	var r Result
	err := f.procs[i].call("Do", Op{Kind: "set", Key: key, Value: value, Timeout: 10 * time.Second}, &r, 20*time.Second)
	if err != nil || r.Err != "" {
		f.t.Fatalf("set %s on n%d: %v, %+v", key, i+1, err, r)
	}
}

// order gives an order until it is carried out.
func (f *fleet) order(kind string, o Order, i int) {
	f.t.Helper()
	o.Kind, o.Timeout = kind, 5*time.Second
	err := error(nil)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if err = f.procs[i].call("Order", o, new(int), o.Timeout+time.Second); err == nil {
			return
		}
	}
	f.t.Fatalf("n%d does not carry out %+v: %v", i+1, o, err)
}
