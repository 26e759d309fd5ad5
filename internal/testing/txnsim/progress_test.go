//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The limits of a progress seed. A round trip takes 1 ms, and a call on free keys takes eight.
const (
	bystanderLimit = 20 * time.Millisecond
	clearUpLimit   = 100 * time.Millisecond // decisions are deleted after 50 ms
	// A lock lasts a second from its first waiter, and a transfer meets one in each group.
	stallLimit = 3 * time.Second
)

// TestProgress checks what impatient callers cost the others, in a cluster without faults.
func TestProgress(t *testing.T) {
	testkit.Slow(t)
	seeds.Run(t, func(t *testing.T, seed uint64) {
		onStage(t, func(s *stage) { (&crowd{stage: s, seed: seed}).run() })
	})
}

// crowd has many callers on the keys a and b of a stage.
type crowd struct {
	*stage
	seed          uint64
	wg            sync.WaitGroup
	done, unknown atomic.Int64 // transfers
}

// A fate is what one caller of a wave suffers while it has locks.
type fate int

const (
	lives fate = iota
	hangs
	dies
)

func (c *crowd) run() {
	r := rand.New(rand.NewPCG(c.seed, 0))
	for i := range c.Len() {
		for j := range i {
			c.Network.Delay(nodeID(i), nodeID(j), 500*time.Microsecond)
		}
	}
	for _, f := range []fate{lives, lives, pick(r, hangs, dies)} {
		c.wave(r, f)
	}
	c.must(c.Node(home).ReadTransact(c.ctx, func(tx *kv.ReadTx) error {
		a, _ := number(tx.Get(c.a))
		b, err := number(tx.Get(c.b))
		if done := c.done.Load(); err == nil && (a != b || a < done || a > done+c.unknown.Load()) {
			c.t.Errorf("the keys hold %d and %d after %d transfers", a, b, done)
		}
		return err
	}))
}

// wave lets many callers make a few calls each, and checks what they leave behind.
func (c *crowd) wave(r *rand.Rand, f fate) {
	over := make(chan struct{})
	bystander := c.start(func() error { return c.standBy(over) })
	for range pick(r, 5, 20, 40, 200) {
		r := rand.New(rand.NewPCG(c.seed, r.Uint64()))
		c.wg.Go(func() {
			for range 2 {
				time.Sleep(between(r, 0, 20*time.Millisecond))
				c.call(r)
			}
		})
	}
	release := func() {}
	if f != lives {
		release = c.holdForGood(f)
	}
	c.wg.Wait()
	close(over)
	c.must(<-bystander)
	if f != lives {
		c.awaitTurn(r)
		release()
		return
	}
	time.Sleep(clearUpLimit)
	var nodes []*kv.Node
	for i := range c.Len() {
		nodes = append(nodes, c.Node(i))
	}
	c.must(leftOver(c.Coordinator.View(), nodes))
}

// standBy makes transfers between two other keys, and checks that none takes long.
func (c *crowd) standBy(over <-chan struct{}) error {
	for {
		select {
		case <-over:
			return nil
		case <-time.After(5 * time.Millisecond):
		}
		began := time.Now()
		err := c.Node(homeReplica).Transact(c.ctx, func(tx *kv.Tx) error {
			tx.Add(fmt.Appendf(nil, "{%s}other", c.a), 1)
			tx.Add(fmt.Appendf(nil, "{%s}other", c.b), 1)
			return nil
		})
		if took := time.Since(began); err != nil || took > bystanderLimit {
			return fmt.Errorf("a call on other keys has taken %v: %v", took, err)
		}
	}
}

// call makes one call with a short deadline. Some are cancelled before that, at any step.
func (c *crowd) call(r *rand.Rand) {
	limit := between(r, 5*time.Millisecond, pick[time.Duration](r, 10, 50, 300)*time.Millisecond)
	ctx, cancel := context.WithTimeout(c.ctx, limit)
	defer cancel()
	if r.IntN(3) == 0 {
		defer time.AfterFunc(between(r, 0, min(limit, 30*time.Millisecond)), cancel).Stop()
	}
	n, began := c.Node(pick(r, home, homeReplica, away, awayReplica)), time.Now()
	readBoth := func(tx *kv.ReadTx) error { _, err := tx.GetMany([][]byte{c.a, c.b}); return err }
	switch kind := r.IntN(10); kind {
	case 0:
		_ = n.ReadTransact(ctx, readBoth)
	case 1:
		_, _ = n.Get(ctx, c.b, kv.Linearizable())
	case 2:
		_, _ = n.Update(ctx, c.b, func(old kv.Item, b *kv.Batch) error {
			b.Add(c.b, 0)
			return nil
		})
	case 3:
		_ = n.Snapshot(ctx, c.a, func(*kv.ReadTx) error { return nil })
	default:
		c.count(n.Transact(ctx, func(tx *kv.Tx) error { return c.transfer(tx, kind) }))
	}
	if took := time.Since(began); took > limit {
		c.t.Errorf("a call with %v has taken %v", limit, took)
	}
}

// transfer adds 1 to a and b. It reads nothing first, or the keys, or a range.
func (c *crowd) transfer(tx *kv.Tx, kind int) (err error) {
	switch kind % 3 {
	case 0:
		_, err = tx.GetMany([][]byte{c.a, c.b})
	case 1:
		for _, err = range tx.Scan(c.b, kv.Limit(1)) {
		}
	}
	tx.Add(c.a, 1)
	tx.Add(c.b, 1)
	return err
}

func (c *crowd) count(err error) {
	switch {
	case err == nil:
		c.done.Add(1)
	case errors.Is(err, kv.ErrUnconfirmed):
		c.unknown.Add(1)
	case errors.Is(err, kv.ErrOverloaded): // half of its time has passed in a long queue
	case !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded):
		c.t.Errorf("a transfer has failed: %v", err)
	}
}

// holdForGood makes a call that takes locks on a and b. Then its function hangs, or its node dies.
func (c *crowd) holdForGood(f fate) (release func()) {
	locked, end, runs := make(chan struct{}), make(chan struct{}), 0
	n, bait := c.Node(caller), []byte("bait")
	result := c.start(func() error {
		return n.Transact(c.ctx, func(tx *kv.Tx) error {
			if runs++; runs <= 2 {
				_, _ = tx.Get(bait)
				tx.Set(bait, nil)
				return c.Node(home).Set(c.ctx, bait, nil)
			}
			if err := c.transfer(tx, 0); err != nil {
				return err
			}
			close(locked)
			<-end
			return nil
		})
	})
	if <-locked; f == dies {
		c.Kill(caller)
	}
	return func() {
		locked = make(chan struct{})
		close(end)
		if err := <-result; f == hangs {
			c.count(err)
		} else {
			c.Restart(caller)
		}
	}
}

// awaitTurn checks that a caller with short deadlines gets the keys in the end.
func (c *crowd) awaitTurn(r *rand.Rand) {
	limit, kind := between(r, 20*time.Millisecond, 500*time.Millisecond), r.IntN(3)
	for began := time.Now(); time.Since(began) < stallLimit; {
		ctx, cancel := context.WithTimeout(c.ctx, limit)
		err := c.Node(homeReplica).Transact(ctx, func(tx *kv.Tx) error {
			return c.transfer(tx, kind)
		})
		cancel()
		if c.count(err); err == nil {
			return
		}
	}
	c.t.Errorf("no call with %v has succeeded in %v", limit, stallLimit)
}
