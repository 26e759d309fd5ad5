//go:build heavy

package kvqueue

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvtest"
)

// These tests are about the keys of Unique and Coalesce.

func TestTheEarlierTimeWinsExceptAfterAFailure(t *testing.T) {
	for name, lane := range map[string][]PutOption{"plain": nil, "lane": {Lane("a")}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				q := New[int]("q", Options{
					Backoff: func(int) time.Duration { return 9 * time.Second }})
				d, answers := newDiary(), []error{errors.New("no"), Snooze(time.Hour), nil}
				work(n, q, 1, func(_ context.Context, j *Job[int]) (err error) {
					d.note(j.Value, j.Try)
					err, answers = answers[0], answers[1:]
					return err
				})
				// The third put makes it due at 4 s. The fourth meets its backoff, and the last its
				// snooze.
				for i, delay := range []time.Duration{3600, 7200, 0, 0, 0, 0, 0, 0} {
					put(t, n, q, i, append(lane, Coalesce("key"), Delay(delay*time.Second))...)
					time.Sleep(2 * time.Second)
				}
				d.has(t, "4s 0 1", "13s 0 2", "14s 0 2")
			})
		})
	}
}

func TestRetriedJobsWithOneCoalesceKeyMerge(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{Tries: 1})
		work(n, q, 1, func(context.Context, *Job[int]) error { return errors.New("no") })
		for i := range 20 {
			put(t, n, q, i, Coalesce("key"))
			time.Sleep(time.Second)
		}
		twin := add(t, n, q, 20, Coalesce("key"), Delay(time.Hour)).ID
		transact(t, n, func(tx *kv.Tx) error { q.Pause(tx); return nil })
		time.Sleep(time.Second)
		for _, j := range deadJobs(t, n, q) {
			must(t, steer(t, n, q.Retry, j.ID))
		}
		if got := list(t, n, q, Filter{}); len(got) != 1 || got[0].ID != twin ||
			got[0].Due.After(time.Now()) {
			t.Errorf("got %+v, want only the twin, which is due", got)
		}
	})
}

func TestKeysThatBelongToALane(t *testing.T) {
	for name, option := range map[string]func(string) PutOption{"Unique": Unique,
		"Coalesce": Coalesce} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) {
				q, d := New[string]("q", Options{}), newDiary()
				put(t, n, q, "acme", option("sync"), Lane("acme"))
				slot := cluster.KeySlot([]byte("{acme#}"))
				for it, err := range n.Scan(t.Context(), q.Prefix()) {
					if must(t, err); cluster.KeySlot(it.Key) != slot {
						t.Errorf("got the key %q outside the lane's slot", it.Key)
					}
				}
				put(t, n, q, "duplicate", Lane("acme"), option("sync"))
				put(t, n, q, "zeta", option("sync"), Lane("zeta"), Delay(time.Second))
				put(t, n, q, "all", Unique("sync"), Delay(2*time.Second))
				work(n, q, 1, func(_ context.Context, j *Job[string]) error {
					d.note(j.Value)
					return nil
				})
				time.Sleep(3 * time.Second)
				d.has(t, "0s acme", "1s zeta", "2s all")
			})
		})
	}
}

// withEachKey runs f for both kinds of keys.
func withEachKey(t *testing.T, f func(t *testing.T, n *kv.Node, key func(string) PutOption)) {
	for name, key := range map[string]func(string) PutOption{"Unique": Unique, "Coalesce": Coalesce} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *kv.Node) { f(t, n, key) })
		})
	}
}

// The key of the whole queue may be in another group. If the transaction had read it, it would
// conflict with a write there, and commit in both groups.
func TestAKeyInALaneDependsOnNoKeyOutsideIt(t *testing.T) {
	for name, key := range map[string]func(string) PutOption{"Unique": Unique, "Coalesce": Coalesce} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				c, q := kvtest.NewGroup(t, 2, kvtest.Split(2)), New[int]("q", Options{})
				for i := range c.Len() {
					runs := 0
					transact(t, c.Node(i), func(tx *kv.Tx) error {
						runs++
						err := q.Put(tx, 0, key(kvtest.ID(i)), Lane("acme"))
						if runs == 1 {
							put(t, c.Node(0), q, 0, key(kvtest.ID(i)))
						}
						return err
					})
					if runs != 1 {
						t.Errorf("the transaction has run %d times on node %d", runs, i)
					}
				}
			})
		})
	}
}

// widenKey gives the key "sync" of a lane the form that it had below feature level 9, when it
// belonged to the whole queue. The jobs name their keys in Base64.
func widenKey(t *testing.T, n *kv.Node, store rawqueue.Queue, lane string) {
	inLane, wide := "{"+lane+"#}\x00sync", "sync"
	base64Of := func(s string) []byte { return base64.StdEncoding.AppendEncode(nil, []byte(s)) }
	transact(t, n, func(tx *kv.Tx) error {
		items, err := kv.Collect(tx.Scan(store.Key("")))
		for _, it := range items {
			if kind, isKey := bytes.CutSuffix(it.Key, []byte(inLane)); isKey {
				tx.Delete(it.Key)
				tx.Set(slices.Concat(kind, []byte(wide)), it.Value)
			} else if bytes.Contains(it.Value, base64Of(inLane)) {
				tx.Set(it.Key, bytes.ReplaceAll(it.Value, base64Of(inLane), base64Of(wide)))
			}
		}
		return err
	})
}

func TestAKeyOfTheWholeQueueHoldsOnlyForItsOwnLane(t *testing.T) {
	withEachKey(t, func(t *testing.T, n *kv.Node, key func(string) PutOption) {
		q := New[int]("q", Options{})
		old := add(t, n, q, 0, key("sync"), Lane("acme"))
		widenKey(t, n, q.store, "acme")
		wide, err := n.GetMany(t.Context(), [][]byte{q.store.Key("u/sync"), q.store.Key("k/sync")})
		must(t, err)
		if string(wide[0].Value)+string(wide[1].Value) != old.ID {
			t.Fatalf("got %+v, want the key in its old form", wide)
		}
		other := add(t, n, q, 0, key("sync"), Lane("zeta"))
		for lane, want := range map[string]string{"acme": old.ID, "zeta": other.ID} {
			if got := add(t, n, q, 0, key("sync"), Lane(lane)); other.Duplicate || got.ID != want {
				t.Errorf("%s: got %+v after %+v and %+v", lane, got, old, other)
			}
		}
		must(t, steer(t, n, q.Cancel, old.ID))
		for _, lane := range [][]PutOption{{Lane("acme")}, nil} {
			if add(t, n, q, 0, append(lane, key("sync"))...).Duplicate {
				t.Errorf("with %d lanes, a free key is taken", len(lane))
			}
		}
	})
}

func TestARetriedJobOfV06GivesWayToNoOtherLane(t *testing.T) {
	withEachKey(t, func(t *testing.T, n *kv.Node, key func(string) PutOption) {
		q := New[string]("q", Options{Tries: 1, Remember: -1})
		old := add(t, n, q, "acme", key("sync"), Lane("acme")).ID
		widenKey(t, n, q.store, "acme")
		workFor(t, n, q, time.Second, func(context.Context, *Job[string]) error {
			return errors.New("no")
		})
		put(t, n, q, "zeta", key("sync"), Lane("zeta"), Delay(time.Hour))
		widenKey(t, n, q.store, "zeta")
		must(t, steer(t, n, q.Retry, old))
		if got := add(t, n, q, "again", key("sync"), Lane("acme")); got.ID != old {
			t.Errorf("got %+v, want a duplicate of the retried job", got)
		}
		d := newDiary()
		workFor(t, n, q, time.Second, func(_ context.Context, j *Job[string]) error {
			d.note(j.Value)
			return nil
		})
		d.has(t, "0s acme")
	})
}
