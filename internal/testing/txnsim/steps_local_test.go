//go:build heavy

package txnsim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// The nodes of a trio.
const (
	leader = iota
	near   // the replica whose host has the calls
	far
)

// trio is a group of three, for directed tests of local runs. Its links have no delay.
type trio struct {
	*kvtest.Cluster
	t    *testing.T
	ctx  context.Context
	x, z []byte // both hold "old"

	held       [3]atomic.Pointer[chan struct{}] // the log to each node waits for that
	loseAnswer atomic.Bool                      // the next answer to a request is lost
}

func inTrio(t *testing.T, f func(s *trio), opts ...kvtest.Option) {
	synctest.Test(t, func(t *testing.T) {
		s := &trio{Cluster: kvtest.NewGroup(t, 3, opts...), t: t,
			ctx: testcluster.Within(t, 10*time.Minute), x: keyIn(0), z: keyIn(cluster.NumShards - 1)}
		s.Network.Intercept(s.intercept)
		s.set(s.x, "old")
		s.set(s.z, "old")
		s.awaitLocal()
		defer s.releaseLog()
		f(s)
		s.releaseLog()
		awaitRest(t, s.Cluster)
	})
}

func (s *trio) intercept(
	from, to cluster.NodeID, p transport.Protocol, f *transport.Frame,
) transport.Verdict {
	switch {
	case from != nodeID(leader):
	case p == wire.ProtoReplicate:
		if held := s.held[indexOf(to)].Load(); held != nil {
			<-*held
		}
	case p == wire.ProtoRequest && len(f.Head) == answerHead && s.loseAnswer.Swap(false):
		return transport.Break
	}
	return transport.Pass
}

// holdLog keeps the log from some replicas for a while, which is too short for anybody to notice.
func (s *trio) holdLog(nodes ...int) {
	synctest.Wait()
	for _, i := range nodes {
		s.held[i].Store(new(make(chan struct{})))
	}
	timer := time.AfterFunc(holdTime, s.releaseLog)
	s.t.Cleanup(func() { timer.Stop() })
}

const holdTime = 200 * time.Millisecond

func (s *trio) releaseLog() {
	for i := range s.held {
		if held := s.held[i].Swap(nil); held != nil {
			close(*held)
		}
	}
}

func (s *trio) isHeld(i int) bool { return s.held[i].Load() != nil }

func (s *trio) must(err error) {
	s.t.Helper()
	testcluster.Must(s.t, err)
}

// set writes at the primary. "" deletes the key.
func (s *trio) set(key []byte, value string, opts ...kv.WriteOption) {
	s.t.Helper()
	if value == "" {
		s.must(s.Node(leader).Delete(s.ctx, key, opts...))
	} else {
		s.must(s.Node(leader).Set(s.ctx, key, []byte(value), opts...))
	}
}

// localRuns returns how many runs of a node have read a copy.
func localRuns(n *kv.Node) uint64 { return hook.NodeOf(n).Transactions.Stats().LocalRuns }

// readsLocally reports whether a transaction of a node reads a key from its copy.
func readsLocally(t *testing.T, n *kv.Node, key []byte) bool {
	t.Helper()
	before := localRuns(n)
	testcluster.Must(t, n.ReadTransact(t.Context(), func(tx *kv.ReadTx) error {
		_, err := byGet(tx, key)
		return err
	}))
	return localRuns(n) > before
}

func awaitLocal(t *testing.T, n *kv.Node, key []byte) {
	t.Helper()
	for began := time.Now(); !readsLocally(t, n, key); time.Sleep(time.Millisecond) {
		if time.Since(began) > 5*time.Second {
			t.Fatal("the node does not read its copy")
		}
	}
}

func (s *trio) awaitLocal() { awaitLocal(s.t, s.Node(near), s.z) }

// byGet and byScan return what a key holds, or "".
func byGet(tx kv.Reader, key []byte) (string, error) {
	value, err := tx.Get(key)
	return string(value), ignoreAbsence(err)
}

func byScan(tx kv.Reader, key []byte) (string, error) {
	for it, err := range tx.Scan(key, kv.Between(key, append(key[:len(key):len(key)], 0)),
		kv.InSlot(cluster.KeySlot(key))) {
		return string(it.Value), err
	}
	return "", nil
}

type reading func(kv.Reader, []byte) (string, error)

func inBothReads(t *testing.T, f func(t *testing.T, read reading)) {
	t.Run("Get", func(t *testing.T) { f(t, byGet) })
	t.Run("Scan", func(t *testing.T) { f(t, byScan) })
}

var errStale = errors.New("the function has seen an outdated value")

// Whatever a function does with an outdated value, its caller does not hear of it.
func TestNoOutcomeOfAStaleRunLeaves(t *testing.T) {
	for name, stale := range map[string]func(s *trio, tx *kv.Tx) error{
		"success": func(*trio, *kv.Tx) error { return nil },
		"error":   func(*trio, *kv.Tx) error { return errStale },
		"panic":   func(*trio, *kv.Tx) error { panic(errStale) },
		"write":   func(s *trio, tx *kv.Tx) error { tx.Set(s.z, nil); return nil },
		"panic after a failed read": func(s *trio, tx *kv.Tx) error {
			s.releaseLog()
			synctest.Wait()
			if _, err := tx.Get(s.z); !errors.Is(err, kv.ErrConflict) {
				s.t.Errorf("the read of a broken run returns %v", err)
			}
			panic(errStale)
		},
		"write of nothing": func(_ *trio, tx *kv.Tx) error {
			tx.Delete([]byte("absent"))
			return nil
		},
		"refused write": func(s *trio, tx *kv.Tx) error { tx.Add(s.z, 1); return nil },
		"invalid write": func(_ *trio, tx *kv.Tx) error { tx.Set(nil, nil); return nil },
		"guard":         func(s *trio, tx *kv.Tx) error { tx.Guard(s.z, []byte("no")); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			inBothReads(t, func(t *testing.T, read reading) {
				inTrio(t, func(s *trio) {
					s.holdLog(near)
					s.set(s.x, "new", kv.AckLocal())
					defer func() {
						if p := recover(); p != nil {
							s.t.Errorf("the call panics: %v", p)
						}
					}()
					var seen []string
					s.must(s.Node(near).Transact(s.ctx, func(tx *kv.Tx) error {
						value, err := read(tx, s.x)
						if seen = append(seen, value); value == "old" {
							return stale(s, tx)
						}
						return err
					}))
					if seen[0] != "old" || seen[len(seen)-1] != "new" {
						s.t.Errorf("the runs have seen %q", seen)
					}
				})
			})
		})
	}
}

// What a function does with a current value is its outcome, after one run.
func TestOutcomeOfACurrentRunLeaves(t *testing.T) {
	inTrio(t, func(s *trio) {
		runs := 0
		call := func(end func() error) error {
			return s.Node(near).Transact(s.ctx, func(tx *kv.Tx) error {
				runs++
				_, _ = tx.Get(s.x)
				return end()
			})
		}
		if err := call(func() error { return errGivenUp }); err != errGivenUp { //nolint:errorlint
			s.t.Errorf("the call returns %v", err)
		}
		defer func() {
			if p := recover(); p != "boom" || runs != 2 {
				s.t.Errorf("two calls have had %d runs, and the panic %v", runs, p)
			}
		}()
		_ = call(func() error { panic("boom") })
	})
}

// An error of the function that the primary cannot confirm gives way to the reason.
func TestUncheckedErrorIsNotReturned(t *testing.T) {
	inTrio(t, func(s *trio) {
		ctx, cancel := context.WithCancel(s.ctx)
		err := s.Node(near).Transact(ctx, func(tx *kv.Tx) error {
			_, _ = tx.Get(s.x)
			cancel()
			return errStale
		})
		if !errors.Is(err, context.Canceled) || errors.Is(err, errStale) {
			s.t.Errorf("the call returns %v", err)
		}
	})
}

// wantOneState reads x, calls between in the first run, and reads z. The two must be equal.
func wantOneState(t *testing.T, n *kv.Node, read reading, x, z []byte, between func()) {
	t.Helper()
	var once sync.Once
	testcluster.Must(t, n.ReadTransact(t.Context(), func(tx *kv.ReadTx) error {
		first, err := read(tx, x)
		if err != nil {
			return err
		}
		once.Do(between)
		second, err := read(tx, z)
		if err == nil && first != second {
			t.Errorf("the function sees %q and %q", first, second)
		}
		return err
	}))
}

func (s *trio) setBoth(value string) {
	s.must(s.Node(leader).Transact(s.ctx, func(tx *kv.Tx) error {
		tx.Set(s.x, []byte(value))
		tx.Set(s.z, []byte(value))
		return nil
	}))
}

func TestLocalRunSeesOneState(t *testing.T) {
	for _, relink := range []bool{false, true} {
		t.Run(fmt.Sprint("new link=", relink), func(t *testing.T) {
			inBothReads(t, func(t *testing.T, read reading) {
				inTrio(t, func(s *trio) {
					wantOneState(s.t, s.Node(near), read, s.x, s.z, func() {
						if relink {
							s.Network.Cut(nodeID(leader), nodeID(near))
							synctest.Wait()
						}
						s.setBoth("new")
						s.awaitLocal()
					})
				})
			})
		})
	}
}

// The copy has a change that the other replica lacks, so that a failover could drop it.
func TestLocalRunSeesNothingUncommitted(t *testing.T) {
	for _, c := range []struct {
		name, value string
		relink      bool
	}{{"a value", "new", false}, {"a deletion", "", false}, {"after a new link", "new", true}} {
		t.Run(c.name, func(t *testing.T) {
			inBothReads(t, func(t *testing.T, read reading) {
				inTrio(t, func(s *trio) {
					s.holdLog(far)
					s.set(s.x, c.value, kv.AckLocal())
					if synctest.Wait(); c.relink {
						s.Network.Cut(nodeID(leader), nodeID(near))
						time.Sleep(holdTime * 3 / 4)
					}
					s.must(s.Node(near).ReadTransact(s.ctx, func(tx *kv.ReadTx) error {
						value, err := read(tx, s.x)
						if err == nil && value == c.value && s.isHeld(far) {
							s.t.Errorf("the function sees %q, which is not committed", value)
						}
						return err
					}))
				})
			})
		})
	}
}

// A key is absent again, but only by a deletion that is not committed.
func TestAdoptionWaitsForTheCommitPoint(t *testing.T) {
	for _, deletes := range []bool{false, true} {
		inBothReads(t, func(t *testing.T, read reading) {
			inTrio(t, func(s *trio) {
				key := []byte("absent")
				s.holdLog(near)
				s.set(key, "new", kv.AckLocal())
				s.set(key, "", kv.AckLocal())
				s.must(s.Node(near).Transact(s.ctx, func(tx *kv.Tx) error {
					if deletes { // a commit that appends nothing
						tx.Delete([]byte("other"))
					}
					_, err := read(tx, key)
					return err
				}))
				if s.isHeld(near) {
					s.t.Error("the call has returned before the deletion was committed")
				}
			})
		})
	}
}

// A transaction across groups has committed, and b is still an intent. Another one has seen it in
// the home's group, and then written c.
func TestLocalRunPassesNoIntent(t *testing.T) {
	for _, when := range []string{"before the run", "between its reads", "before a new link"} {
		t.Run(when, func(t *testing.T) {
			inBothReads(t, func(t *testing.T, read reading) {
				onStage(t, func(s *stage) {
					n := s.Node(awayReplica)
					awaitLocal(s.t, n, s.c)
					var result <-chan error
					commit := func() {
						result = s.hold(stepResolve, away, func() error {
							return s.Node(caller).Transact(s.ctx, func(tx *kv.Tx) error {
								tx.Set(s.a, []byte("1"))
								tx.Set(s.b, []byte("1"))
								return nil
							})
						})
						s.want("1", "")
						s.must(s.Node(away).Set(s.ctx, s.c, []byte("1")))
					}
					if when != "between its reads" {
						commit()
						commit = func() {}
					}
					if when == "before a new link" {
						s.Network.Cut(nodeID(away), nodeID(awayReplica))
						synctest.Wait()
						awaitLocal(s.t, n, s.c)
					}
					wantOneState(s.t, n, read, s.b, s.c, commit)
					s.release(result)
				})
			})
		})
	}
}

// The copies of two groups lag differently.
func TestLocalRunIsAdoptedBeforeASecondGroup(t *testing.T) {
	inBothReads(t, func(t *testing.T, read reading) {
		onStage(t, func(s *stage) {
			awaitLocal(s.t, s.Node(homeReplica), s.a)
			wantOneState(s.t, s.Node(homeReplica), read, s.a, s.b, func() {
				s.must(s.countUp(new(int))())
			})
		})
	})
}

// The replica has not heard that z has gone to another group, and still has its old value.
func TestLocalRunReadsNoSlotThatHasLeft(t *testing.T) {
	for _, frozen := range []bool{true, false} {
		inTrio(t, func(s *trio) {
			split := func() {
				s.CutCoordinator(near, frozen)
				_, err := s.Node(leader).Split(s.ctx, slotsAround(s.z), []string{kvtest.ID(far)})
				s.must(err)
				s.setBoth("new")
				synctest.Wait()
			}
			wantOneState(s.t, s.Node(near), byGet, s.z, s.x, split)
			s.CutCoordinator(near, false)
		})
	}
}

// While a primary does not know whether it has given slots away, its replicas cannot know either.
func TestNoLocalRunWhileSlotsAreHeldBack(t *testing.T) {
	inTrio(t, func(s *trio) {
		primary := hook.NodeOf(s.Node(leader)).Transactions.State
		h := &state.Hold{Slots: slotsAround(s.z), Term: primary.Serving.Load().Term}
		primary.Held.Add(h)
		defer primary.Held.Leave(h)
		if s.set(s.x, "new"); readsLocally(s.t, s.Node(near), s.x) {
			s.t.Error("the run has read the copy")
		}
	})
}

// The run has read a slot that has left since. The old group still stores its old value.
func TestAdoptionFailsForASlotThatHasLeft(t *testing.T) {
	inBothReads(t, func(t *testing.T, read reading) {
		inTrio(t, func(s *trio) {
			var once sync.Once
			var value string
			s.must(s.Node(near).ReadTransact(s.ctx, func(tx *kv.ReadTx) (err error) {
				_, _ = tx.Get(s.x)
				value, err = read(tx, s.z)
				once.Do(func() {
					_, err := s.Node(leader).Split(s.ctx, slotsAround(s.z), []string{kvtest.ID(far)})
					s.must(err)
					s.set(s.z, "new")
				})
				return err
			}))
			if value != "new" {
				s.t.Errorf("the call returns %q", value)
			}
		})
	})
}

// The second try of a commit finds the write of the first.
func TestResentCommitOfALocalRunHappensOnce(t *testing.T) {
	inTrio(t, func(s *trio) {
		s.must(s.Node(near).Transact(s.ctx, func(tx *kv.Tx) error {
			value, err := byGet(tx, s.x)
			tx.Set(s.x, []byte(value+"+"))
			s.loseAnswer.Store(value == "old")
			return err
		}))
		if got, _ := s.Node(leader).Get(s.ctx, s.x); string(got) != "old+" {
			s.t.Errorf("the key holds %q", got)
		}
	})
}

// The second try of a commit is refused. When the first arrives, the key is absent again.
func TestDelayedCommitOfALocalRunStaysRefused(t *testing.T) {
	inTrio(t, func(s *trio) {
		key, primary := []byte("absent"), hook.NodeOf(s.Node(leader))
		var d request.Digester
		d.Add(make([]request.Item, 1))
		run := request.Run{ID: request.RunID{N: 1}, Reads: true, Local: &request.ReadSet{
			Keys: []storage.Key{{Slot: cluster.KeySlot(key), Key: key}}, Digest: d.Take()}}
		try := func(name [16]byte, sent bool) error {
			q := request.Request{Source: request.DrawnID, Name: name, Hash: 1, Sent: sent}
			_, err := primary.Writes.Write(s.ctx, []request.Op{{Key: s.x}},
				request.WriteOptions{Hops: 1, Request: &q, Run: new(run)})
			return err
		}
		until := time.Now().Add(request.KeptDrawn).UnixMilli()
		name := request.NewID(until)
		s.set(key, "new")
		second := try(name, true)
		s.set(key, "")
		if first := try(name, false); !errors.Is(second, kv.ErrConflict) || first == nil {
			s.t.Errorf("the second try returns %v, and then the first %v", second, first)
		}
		s.must(try(request.NewID(until), false)) // nothing else is wrong with it
	})
}

// A set that is too large for one message is adopted in parts, and each part counts.
func TestLargeReadSetIsAdoptedInParts(t *testing.T) {
	inTrio(t, func(s *trio) {
		keys := make([][]byte, request.MaxManyKeys)
		for i := range keys {
			keys[i] = testcluster.Key("absent", i)
		}
		runs, before := 0, localRuns(s.Node(near))
		s.must(s.Node(near).Transact(s.ctx, func(tx *kv.Tx) error {
			value, _ := byGet(tx, s.x)
			_, err := tx.GetMany(keys)
			if runs++; runs == 1 { // the primary forgets the first part, so nothing breaks that
				hook.NodeOf(s.Node(leader)).Transactions.Table.Sweep(nil)
				s.holdLog(near)
				s.set(s.x, "new", kv.AckLocal())
			}
			if value == "old" {
				return errStale
			}
			return err
		}))
		if localRuns(s.Node(near)) == before {
			s.t.Error("no run has read the copy")
		}
	})
}

func TestLocalRunThatPollsSeesAChange(t *testing.T) {
	inTrio(t, func(s *trio) {
		ctx, cancel := context.WithTimeout(s.ctx, 10*time.Second)
		defer cancel()
		var once sync.Once
		s.must(s.Node(near).ReadTransact(ctx, func(tx *kv.ReadTx) error {
			for {
				if value, err := byGet(tx, s.x); err != nil || value == "new" {
					return err
				}
				once.Do(func() { s.set(s.x, "new") })
				time.Sleep(100 * time.Millisecond)
			}
		}))
	})
}

func TestLocalRunSeesNoExpiredEntry(t *testing.T) {
	inBothReads(t, func(t *testing.T, read reading) {
		inTrio(t, func(s *trio) {
			s.set(s.x, "brief", kv.TTL(50*time.Millisecond))
			time.Sleep(20 * time.Millisecond)
			s.holdLog(near)
			time.Sleep(40 * time.Millisecond)
			s.must(s.Node(near).ReadTransact(s.ctx, func(tx *kv.ReadTx) error {
				value, err := read(tx, s.x)
				if value != "" {
					s.t.Errorf("the function sees %q", value)
				}
				return err
			}))
		})
	})
}

// At a primary such a function is done after its read. It must not come to lock the key.
func TestSlowReaderOfABusyKeyTakesNoLock(t *testing.T) {
	inTrio(t, func(s *trio) {
		runs := 0
		s.must(s.Node(near).Transact(s.ctx, func(tx *kv.Tx) error {
			runs++
			_, err := tx.Get(s.x)
			began := time.Now()
			if s.set(s.x, fmt.Sprint(runs)); time.Since(began) > 0 {
				s.t.Errorf("in run %d a write has waited for %v", runs, time.Since(began))
			}
			return err
		}))
		if stats := s.Node(near).Status().Transactions; runs != 2 || stats.Conflicts != 0 {
			s.t.Errorf("%d runs, and %+v", runs, stats)
		}
	})
}

// Each run reads another key, which is then written. Only locks that it takes as it reads help.
func TestRunsWithChangingKeysGetTheirTurn(t *testing.T) {
	inTrio(t, func(s *trio) {
		var writers sync.WaitGroup
		defer writers.Wait()
		runs := 0
		s.must(s.Node(near).Transact(s.ctx, func(tx *kv.Tx) error {
			if runs++; runs > 5 {
				return errors.New("too many runs")
			}
			time.Sleep(time.Millisecond) // so that the write is younger than the call
			key := testcluster.Key("key", runs)
			_, err := byGet(tx, key)
			writers.Go(func() { _ = s.Node(leader).Set(s.ctx, key, nil) })
			synctest.Wait()
			tx.Set(s.z, nil)
			return err
		}))
	})
}

// faultyStore is a store on disk whose reads of several keys go wrong.
type faultyStore struct {
	storage.Durable
	fault *atomic.Pointer[func([]storage.Entry) error]
}

func (f faultyStore) GetMany(keys []storage.Key, bytes int) ([]storage.Entry, error) {
	entries, err := f.Durable.GetMany(keys, bytes)
	if fault := f.fault.Load(); fault != nil && err == nil {
		err = (*fault)(entries)
	}
	return entries, err
}

func TestFaultyCopyDoesNoHarm(t *testing.T) {
	var fault atomic.Pointer[func([]storage.Entry) error]
	faulty := kvtest.WithOptions(func(i int, o *kv.Options) {
		if testcluster.Hooks(o).Disk.Small = true; i == near {
			testcluster.Hooks(o).Engine = func(e storage.Engine) storage.Engine {
				return faultyStore{e.(storage.Durable), &fault}
			}
		}
	})
	inTrio(t, func(s *trio) {
		healed := make(chan struct{})
		defer close(healed)
		for i, f := range []func([]storage.Entry) error{
			func(e []storage.Entry) error { e[0].Value = []byte("wrong"); return nil },
			func([]storage.Entry) error { return storage.ErrDamaged },
			func([]storage.Entry) error { <-healed; return nil },
		} {
			fault.Store(&f)
			began := time.Now()
			s.must(s.Node(near).Transact(s.ctx, func(tx *kv.Tx) error {
				value, err := byGet(tx, s.x)
				tx.Set(s.x, []byte(value+"+"))
				return err
			}))
			got, _ := s.Node(leader).Get(s.ctx, s.x)
			if want := "old" + strings.Repeat("+", i+1); string(got) != want ||
				time.Since(began) > 100*time.Millisecond {
				s.t.Errorf("after fault %d and %v the key holds %q", i, time.Since(began), got)
			}
		}
	}, kvtest.OnDisk(), faulty)
}
