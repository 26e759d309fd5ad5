//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// These tests say who reads early, and when.

// onBothHosts runs f with the primary's node, and with one that has a copy. x holds "new", which
// the far replica lacks.
func onBothHosts(t *testing.T, f func(s *trio, n *kv.Node)) {
	for name, i := range map[string]int{"primary": leader, "copy": near} {
		t.Run(name, func(t *testing.T) {
			inTrio(t, func(s *trio) {
				s.holdLog(far)
				s.set(s.x, "new", kv.AckLocal())
				synctest.Wait()
				f(s, s.Node(i))
			})
		})
	}
}

// wantCommitted expects that a read gives the new value of x only once that is committed.
func (s *trio) wantCommitted(r kv.Reader, read reading) error {
	value, err := read(r, s.x)
	if err == nil && value == "new" && s.isHeld(far) {
		s.t.Error("the read shows a write that is not committed")
	}
	return err
}

func TestOnlyTransactReadsEarly(t *testing.T) {
	for name, call := range map[string]func(s *trio, n *kv.Node, read reading) error{
		"ReadTransact": func(s *trio, n *kv.Node, read reading) error {
			return n.ReadTransact(s.ctx, func(tx *kv.ReadTx) error { return s.wantCommitted(tx, read) })
		},
		"Snapshot": func(s *trio, n *kv.Node, read reading) error {
			return n.Snapshot(s.ctx, nil, func(tx *kv.ReadTx) error { return s.wantCommitted(tx, read) })
		},
		"Begin": func(s *trio, n *kv.Node, read reading) error {
			tx, err := n.Begin(s.ctx)
			s.must(err)
			defer tx.Rollback()
			return s.wantCommitted(tx, read)
		},
		"Peek": func(s *trio, n *kv.Node, read reading) error {
			return n.Transact(s.ctx, func(tx *kv.Tx) error { return s.wantCommitted(tx.Peek(), read) })
		},
		"Reader": func(s *trio, n *kv.Node, read reading) error {
			return s.wantCommitted(n.Reader(s.ctx), read)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBothReads(t, func(t *testing.T, read reading) {
				onBothHosts(t, func(s *trio, n *kv.Node) { s.must(call(s, n, read)) })
			})
		})
	}
}

func TestPeekWaitsForWhatTheRunHasRead(t *testing.T) {
	inBothReads(t, func(t *testing.T, read reading) {
		onBothHosts(t, func(s *trio, n *kv.Node) {
			s.must(n.Transact(s.ctx, func(tx *kv.Tx) error {
				if value, _ := byGet(tx, s.x); value != "new" || !s.isHeld(far) {
					s.t.Errorf("the run has not read early: %q", value)
				}
				_, err := read(tx.Peek(), s.z)
				if s.isHeld(far) {
					s.t.Error("the peek has returned while the run owes")
				}
				return err
			}))
		})
	})
}

// In a stall, a caller with a short deadline fails at its read, and knows that it has written
// nothing.
func TestNoEarlyReadInAStall(t *testing.T) {
	inBothReads(t, func(t *testing.T, readKey reading) {
		onBothHosts(t, func(s *trio, n *kv.Node) {
			time.Sleep(read.MaxEarlyAge + time.Millisecond)
			ctx, cancel := context.WithTimeout(s.ctx, (holdTime-read.MaxEarlyAge)/2)
			defer cancel()
			err := n.Transact(ctx, func(tx *kv.Tx) error {
				value, err := readKey(tx, s.x)
				tx.Set(s.x, []byte(value+"+"))
				return err
			})
			if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kv.ErrUnconfirmed) {
				s.t.Errorf("the call returns %v", err)
			}
		})
	})
}

// A run that locks ahead learns of a version that is not committed. It reads that from its copy
// with one request, and the copy does not take it for the commit point.
func TestLockAheadDoesNotMoveTheCommitPoint(t *testing.T) {
	inTrio(t, func(s *trio) {
		n, runs := s.Node(near), 0
		s.must(n.Transact(s.ctx, func(tx *kv.Tx) error {
			value, err := byGet(tx, s.x)
			if runs++; runs == 1 {
				s.holdLog(far)
				s.set(s.x, "new", kv.AckLocal())
				tx.Set(s.x, nil)
				return err
			}
			if value != "new" || !s.isHeld(far) {
				s.t.Errorf("the run has not read early: %q", value)
			}
			return errors.Join(err, n.ReadTransact(s.ctx, func(other *kv.ReadTx) error {
				return s.wantCommitted(other, byGet)
			}))
		}))
	})
}

// A run that only reads gives up its locks before it waits for what it owes.
func TestRunThatPaysHoldsNoLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx, key := withWorker(t, 3), testcluster.Within(t, time.Minute), []byte("key")
		primary := c.Node(leader)
		var caller sync.WaitGroup
		caller.Go(func() {
			err := transactWithLocks(ctx, c.Node(worker), primary, []byte("scratch"),
				func(tx *kv.Tx) error {
					c.Network.Partition(nodeID(leader), nodeID(far))
					err := primary.Set(ctx, key, []byte("1"), kv.AckLocal())
					_, failed := byGet(tx, key)
					return errors.Join(err, failed)
				})
			if err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		began := time.Now()
		testcluster.Must(t, primary.Set(ctx, key, []byte("2"), kv.AckLocal()))
		if took := time.Since(began); took > 0 || earlyReads(c.Node(worker)) != 1 {
			t.Errorf("after %d early reads, a write has waited for %v", earlyReads(c.Node(worker)), took)
		}
		c.Network.Heal()
		caller.Wait()
	})
}

// spaceOut puts a round trip of 1 ms between three hosts, and lets each flush take half of that.
func spaceOut(c *kvtest.Hosts) {
	for i := range 3 {
		c.SlowDisk(i, time.Millisecond/2)
		c.SlowLink(i, (i+1)%3, time.Millisecond/2)
		c.SlowLink((i+1)%3, i, time.Millisecond/2)
	}
}

// In virtual time only round trips and flushes limit the rate. If each call waited for the commit of
// the last, it would be 470 a second.
func TestRateOfOneCounter(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		const callers, length, least = 32, 500 * time.Millisecond, 1500
		c, ctx, key := kvtest.NewHosts(t, 3), t.Context(), []byte("counter")
		c.Settle()
		spaceOut(c)
		var drawn sync.Map
		var all sync.WaitGroup
		began, primary := time.Now(), c.Primary(key)
		for i := range callers {
			all.Go(func() {
				for time.Since(began) < length {
					var value int64
					err := c.Node((primary+i)%3).Transact(ctx, func(tx *kv.Tx) (err error) {
						value, err = number(tx.Get(key))
						tx.Set(key, fmt.Append(nil, value+1))
						return err
					})
					if _, twice := drawn.LoadOrStore(value, nil); twice || err != nil {
						t.Errorf("the value %d is drawn twice, or fails: %v", value, err)
						return
					}
				}
			})
		}
		all.Wait()
		took := time.Since(began)
		count, err := number(c.Node(0).Get(ctx, key))
		rate := float64(count) / took.Seconds()
		if t.Logf("%.0f calls a second", rate); err != nil || rate < least {
			t.Errorf("want %d: %v", least, err)
		}
	})
}
