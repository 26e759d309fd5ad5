//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	kv "github.com/hessonite/kv"
)

// In these tests the context ends before anybody has confirmed what a run has read.

// The function passes on the error of its context. That must not bring its own error along.
func TestErrorOfAnUnconfirmedRunStaysInside(t *testing.T) {
	onBothHosts(t, func(s *trio, n *kv.Node) {
		ctx, cancel := context.WithTimeout(s.ctx, holdTime/2)
		defer cancel()
		err := n.Transact(ctx, func(tx *kv.Tx) error {
			if value, _ := byGet(tx, s.x); value != "new" {
				s.t.Errorf("the run has not read early: %q", value)
			}
			<-ctx.Done()
			return errors.Join(errDropped, ctx.Err())
		})
		if errors.Is(err, errDropped) || !errors.Is(err, context.DeadlineExceeded) {
			s.t.Errorf("the call returns %v", err)
		}
	})
}

// loseAtTheCopy makes a call whose only run reads an outdated value, loses, and then meets the end
// of its context. end gets that error.
func (s *trio) loseAtTheCopy(end func(error) error) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	s.holdLog(near)
	s.set(s.x, "new", kv.AckLocal())
	return s.Node(near).Transact(ctx, func(tx *kv.Tx) error {
		_, _ = byGet(tx, s.x)
		s.releaseLog()
		synctest.Wait()
		if _, err := tx.Get(s.z); !errors.Is(err, kv.ErrConflict) {
			s.t.Errorf("the read of a broken run returns %v", err)
		}
		cancel()
		return end(ctx.Err())
	})
}

func TestErrorOfALostRunStaysInside(t *testing.T) {
	inTrio(t, func(s *trio) {
		err := s.loseAtTheCopy(func(err error) error { return errors.Join(errStale, err) })
		if errors.Is(err, errStale) || !errors.Is(err, context.Canceled) {
			s.t.Errorf("the call returns %v", err)
		}
	})
}

func (s *trio) wantNamedPanic(err error) {
	s.t.Helper()
	if !errors.Is(err, context.Canceled) || strings.Count(fmt.Sprint(err), "a defect") != 1 {
		s.t.Errorf("the function has panicked, and the call returns %v", err)
	}
}

func TestErrorNamesThePanicOfAnUnconfirmedRun(t *testing.T) {
	onBothHosts(t, func(s *trio, n *kv.Node) {
		ctx, cancel := context.WithCancel(s.ctx)
		defer cancel()
		s.wantNamedPanic(n.Transact(ctx, func(tx *kv.Tx) error {
			_, _ = byGet(tx, s.x)
			cancel()
			panic("a defect")
		}))
	})
}

func TestErrorNamesThePanicOfALostRun(t *testing.T) {
	inTrio(t, func(s *trio) {
		s.wantNamedPanic(s.loseAtTheCopy(func(error) error { panic("a defect") }))
	})
}
