//go:build heavy

package scenario

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
)

// A voter is recovered that was away while another node took over the group and acknowledged
// writes. It must not open that epoch a second time. The node that holds those writes leads, in an
// epoch above every one that there can have been, and the others follow it.
func TestRecoverKnowsNothingOfTheLastReign(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	bubble(t, func(t *testing.T) {
		f := newOpsFleet(t)
		ctx := within(t, time.Hour)
		first := f.leader()
		var second, behind *opsHost
		for _, p := range f.peers {
			switch h := f.host(p.ID); {
			case h == first:
			case second == nil:
				second = h
			default:
				behind = h
			}
		}
		f.set(first, "before", "1")
		f.kill(behind.id)
		time.Sleep(5 * time.Second) // its voter may have led
		must(t, first.n.Wait(ctx, func(s kv.Status) bool { return s.State == replica.Primary }))
		must(t, again(ctx, func() error { return first.n.HandOver(ctx, second.id) }))
		must(t, second.n.Wait(ctx, func(s kv.Status) bool { return s.State == replica.Primary }))
		f.set(second, "after", "2")
		known := second.n.Status().Epoch

		f.kill(first.id)
		must(t, os.RemoveAll(first.dir))
		f.kill(second.id) // its data is there, its voter is not
		must(t, os.RemoveAll(filepath.Join(second.dir, "raft")))

		second.joins = true
		up := make(chan error, 2)
		go func() { up <- second.start(ctx, second.voter()) }()
		go func() { up <- behind.alone(ctx) }()
		for range 2 {
			must(t, <-up)
		}
		f.get(behind, "before", "1")
		f.get(behind, "after", "2")
		if s := second.n.Status(); s.State != replica.Primary || s.Epoch < known+1<<32 {
			t.Errorf("%s is %v in epoch %d, want Primary in epoch %d or above: %v", second.id, s.State, s.Epoch, known+1<<32, s.Reason)
		}
		must(t, forgetGone(ctx, behind.n, first.id))
		f.whole(2)
	})
}

// The voters that are lost had decided a hand-over, and nobody has written since. The voter that is
// recovered names the former primary, whose history has that later reign already. It leads all the
// same.
func TestRecoverAfterAnIdleReign(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	bubble(t, func(t *testing.T) {
		f := newOpsFleet(t)
		ctx := within(t, time.Hour)
		n4, n5 := f.host("n4"), f.host("n5")
		for _, h := range []*opsHost{n4, n5} {
			must(t, h.start(ctx, h.follower()))
		}
		f.whole(5)
		if l := f.leader(); l != n4 {
			must(t, l.n.HandOver(ctx, "n4"))
			f.whole(5)
		}
		f.set(n4, "before", "1")
		f.kill("n3")
		time.Sleep(20 * time.Second)
		must(t, n4.n.HandOver(ctx, "n5")) // n3 does not hear of it
		time.Sleep(20 * time.Second)
		for _, id := range []string{"n1", "n2"} {
			f.kill(id)
			must(t, os.RemoveAll(f.host(id).dir))
		}
		f.end(n4)
		f.end(n5)

		n3, up := f.host("n3"), make(chan error, 3)
		go func() { up <- n3.alone(ctx) }()
		for _, h := range []*opsHost{n4, n5} {
			go func() { up <- h.start(ctx, h.follower()) }()
		}
		for range 3 {
			must(t, <-up)
		}
		time.Sleep(time.Minute)
		for _, h := range []*opsHost{n3, n4, n5} {
			if s := h.n.Status(); s.State != replica.Primary && s.State != replica.Following {
				t.Errorf("%s is %v: %v", h.id, s.State, s.Reason)
			}
		}
		f.get(n3, "before", "1")
	})
}
