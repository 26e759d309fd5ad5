//go:build heavy

package txnsim

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// In these tests the primary's disk takes so long that plain reads stop waiting for it.

const stalledFlush = 4 * read.MaxEarlyAge

func byGetMany(r kv.Reader, key []byte) (string, error) {
	items, err := r.GetMany([][]byte{key})
	if err != nil {
		return "", err
	}
	return string(items[0].Value), nil
}

var plainReads = map[string]reading{"Get": byGet, "GetMany": byGetMany, "Scan": byScan}

// stall writes "new" to some keys, and returns while that waits for its flush.
func (s *unflushed) stall(keys ...[]byte) {
	s.flush = stalledFlush
	s.write(func(tx *kv.Tx) error {
		for _, key := range keys {
			tx.Set(key, []byte("new"))
		}
		return nil
	})
}

// The replicas get the write before the primary's flush, so a run may have seen it.
func TestPlainReadsDoNotHangWithTheDisk(t *testing.T) {
	testkit.Slow(t)
	onSlowDisk(t, 3, func(s *unflushed) {
		for _, node := range []int{leader, near, worker} {
			for how, readKey := range plainReads {
				key := fmt.Append(nil, how, node)
				testcluster.Must(s.t, s.Node(leader).Set(s.ctx, key, []byte("old")))
				s.stall(key)
				// Only the first read waits.
				for _, want := range []time.Duration{read.MaxEarlyAge, 0} {
					began := time.Now()
					value, err := readKey(s.Node(node).Reader(s.ctx), key)
					took := time.Since(began)
					if value != "old" || err != nil || took != want {
						s.t.Errorf("%s on node %d: got %q after %v: %v", how, node, value, took, err)
					}
				}
				s.writers.Wait()
			}
		}
	})
}

// A function reads a pointer early, and misses its target. Whatever it does then, it runs again.
func TestNoOutcomeRestsOnAReadThatLags(t *testing.T) {
	testkit.Slow(t)
	ways := map[string]func(*kv.Tx, []byte) error{
		"error after it has paid": func(tx *kv.Tx, mark []byte) error {
			_, err := byGet(tx.Peek(), mark)
			return errors.Join(err, errDropped)
		},
	}
	for way, end := range waysOut {
		ways[way] = end
	}
	onSlowDisk(t, 3, func(s *unflushed) {
		testcluster.Must(s.t, s.Node(leader).Set(s.ctx, notANumber, notANumber))
		awaitLocal(s.t, s.Node(near), notANumber)
		for _, node := range []int{leader, near, worker} {
			for how, readKey := range plainReads {
				name := fmt.Sprintf("error after a %s on node %d", how, node)
				s.missTarget(&doomedCall{name: name, node: node, read: readKey, end: ways["error"]})
			}
		}
		for way, end := range ways {
			for _, node := range []int{leader, near} {
				name := fmt.Sprintf("%s on node %d", way, node)
				s.missTarget(&doomedCall{name: name, node: node, read: byGet, end: end})
			}
		}
	})
}

// missTarget makes a call whose first run sees a pointer, and not its target.
func (s *unflushed) missTarget(d *doomedCall) {
	n, pointer, target := s.Node(d.node), d.key("pointer"), d.key("target")
	f := func(tx *kv.Tx) error {
		if d.seen == nil {
			s.stall(pointer, target)
		}
		_, err := tx.Get(pointer)
		if err != nil {
			return err
		}
		value, err := d.read(n.Reader(s.ctx), target)
		d.seen = append(d.seen, value)
		if err != nil || value == "new" {
			return err
		}
		return d.end(tx, d.key("mark"))
	}
	if d.node == worker {
		d.err = transactWithLocks(s.ctx, n, s.Node(leader), d.key("scratch"), f)
	} else {
		d.err = n.Transact(s.ctx, f)
	}
	s.writers.Wait()
	_, marked := s.Node(leader).Get(s.ctx, d.key("mark"))
	if d.err != nil || !slices.Equal(d.seen, []string{"", "new"}) ||
		!errors.Is(marked, kv.ErrNotFound) {
		s.t.Errorf("%s: the runs see %q, the call returns %v, and a Get of its mark %v",
			d.name, d.seen, d.err, marked)
	}
}

// A run that has seen only what is committed has nothing to lose by a read that lags.
func TestReadThatLagsSparesOtherRuns(t *testing.T) {
	testkit.Slow(t)
	onSlowDisk(t, 3, func(s *unflushed) {
		n, key, runs := s.Node(leader), []byte("key"), 0
		s.stall(key)
		err := n.Transact(s.ctx, func(tx *kv.Tx) error {
			runs++
			_, quiet := byGet(tx, []byte("quiet"))
			value, err := byGet(n.Reader(s.ctx), key)
			if value != "" {
				s.t.Error("the read has not lagged")
			}
			return errors.Join(quiet, err)
		})
		if err != nil || runs != 1 {
			s.t.Errorf("the call has ended after %d runs: %v", runs, err)
		}
	})
}
