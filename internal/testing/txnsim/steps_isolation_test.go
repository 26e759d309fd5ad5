//go:build heavy

package txnsim

import (
	"testing"
	"time"

	kv "github.com/hessonite/kv"
)

// The intent is that of a Delete that finds nothing. It holds its key all the same.
func TestWritesWaitForAnIntent(t *testing.T) {
	for name, write := range map[string]func(s *stage) error{
		"Set": func(s *stage) error { return s.Node(away).Set(s.ctx, s.b, []byte("1")) },
		"Require": func(s *stage) error {
			var b kv.Batch
			b.Require(s.b, kv.Version{})
			b.Set([]byte("{"+string(s.b)+"}other"), nil)
			_, err := s.Node(away).Write(s.ctx, &b)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				result := s.hold(stepCommit, home, func() error {
					return s.Node(caller).Transact(s.ctx, func(tx *kv.Tx) error {
						tx.Set(s.a, []byte("1"))
						tx.Delete(s.b)
						return nil
					})
				})
				time.Sleep(time.Millisecond) // a write of the same age may abort the transaction
				written := s.start(func() error { return write(s) })
				s.wantWaiting(written)
				s.release(result, written)
			})
		})
	}
}

// Nobody may see a key as gone while a transaction that has found it may still commit.
func TestExpiryPassesOverAnIntent(t *testing.T) {
	onStage(t, func(s *stage) {
		s.must(s.Node(away).Set(s.ctx, s.b, []byte("1"), kv.TTL(100*time.Millisecond)))
		result := s.hold(stepCommit, home, s.countUp(new(int)))
		time.Sleep(500 * time.Millisecond)
		s.want("", "1")
		s.release(result)
	})
}

// setIfNone is a transaction that sets one key only if another one holds nothing.
func (s *stage) setIfNone(node int, key, other []byte) error {
	return s.Node(node).Transact(s.ctx, func(tx *kv.Tx) error {
		_, err := tx.Get(other)
		if err != nil {
			tx.Set(key, []byte("1"))
		}
		return ignoreAbsence(err)
	})
}

// The second transaction runs wholly before the prepare of the first one arrives.
func TestNoWriteSkewAcrossGroups(t *testing.T) {
	onStage(t, func(s *stage) {
		result := s.hold(stepPrepare, away, func() error { return s.setIfNone(caller, s.b, s.a) })
		s.must(s.setIfNone(homeReplica, s.a, s.b))
		s.release(result)
		s.want("1", "")
	})
}

// Between a read and its commit, the key goes to a new group and is written there.
func TestReadDoesNotOutlastASplit(t *testing.T) {
	onStage(t, func(s *stage) {
		first := true
		s.must(s.Node(caller).Transact(s.ctx, func(tx *kv.Tx) error {
			old, err := tx.Get(s.c)
			if first {
				first = false
				s.split(away, slotsAround(s.c), awayReplica)
				s.must(s.Node(home).Set(s.ctx, s.c, []byte("1")))
			}
			tx.Set(s.c, append(old, '2'))
			return ignoreAbsence(err)
		}))
		s.want("", "", "12")
	})
}

// snapshotOn returns a call that takes a snapshot. That must not have b without a, and with whole,
// not a without b either.
func (s *stage) snapshotOn(node int, whole bool) func() error {
	return func() error {
		return s.Node(node).Snapshot(s.ctx, nil, func(tx *kv.ReadTx) error {
			items, err := tx.GetMany([][]byte{s.a, s.b})
			if err != nil {
				return err
			}
			if a, b := items[0].Exists(), items[1].Exists(); a != b && (whole || b) {
				s.t.Errorf("the snapshot has a = %q and b = %q", items[0].Value, items[1].Value)
			}
			return nil
		})
	}
}

func TestCutHasNoLaterWriteWithoutAnEarlierOne(t *testing.T) {
	onStage(t, func(s *stage) {
		result := s.hold(stepLock, away, s.snapshotOn(caller, false))
		s.must(s.Node(home).Set(s.ctx, s.a, []byte("1")))
		s.must(s.Node(home).Set(s.ctx, s.b, []byte("1")))
		s.release(result)
	})
}

func TestCutWaitsForIntents(t *testing.T) {
	inBothCommits(t, func(s *stage) {
		result := s.hold(stepResolve, away, s.countUp(new(int)))
		snapshot := s.start(s.snapshotOn(homeReplica, true))
		time.Sleep(10 * time.Millisecond)
		s.release(result, snapshot)
	})
}
