//go:build heavy

package badger

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// A member crashes, recovers, and crashes again. Then a flipped bit ends Badger's log somewhere in
// what that recovery has written. Its undo had deleted the keys that its replay wrote again, so a
// store that ends between the two lacks them. It must not pass for a prefix of the history.
func TestLogThatEndsWithinARecovery(t *testing.T) {
	testkit.Slow(t)
	k := killedStore{script: script{seed: 7, keys: 3}}
	member := func(dir string) Options {
		o := k.options(dir)
		o.Member, o.Hooks.FileID = true, func(string) string { return "same" }
		return o
	}
	crashed := func(o Options) Options {
		left := member(t.TempDir())
		check(t, dircopy.Copy(o.Dir, left.Dir))
		return left
	}
	o := member(t.TempDir())
	e := openTest(t, o)
	k.fill(t, e, stepsHistory(t, 1), 10)
	check(t, e.Close())
	e = openTest(t, o)
	for lsn := cluster.LSN(11); lsn <= 15; lsn++ {
		check(t, k.apply(e, lsn))
	}
	check(t, e.Flush(t.Context()))
	e.stored() // the undo needs something to undo
	o = crashed(o)
	openTest(t, o)

	lastLog := func(o Options) string { return slices.Max(files(t, o.Dir, "*.mem")) }
	log, err := os.ReadFile(lastLog(o))
	check(t, err)
	written, left := len(bytes.TrimRight(log, "\x00")), 0
	for at := 60; at < written; at += 60 {
		damaged := crashed(o)
		log[at] ^= 1
		check(t, os.WriteFile(lastLog(damaged), log, 0o600))
		log[at] ^= 1
		e := openTest(t, damaged)
		if b := e.Base(); len(b.History.Reigns) > 0 {
			checkState(t, e, k.at(b.LSN), k.keys)
		} else {
			left++
		}
		check(t, e.Close())
	}
	if left == 0 {
		t.Errorf("no flip in %d bytes has cost the store its history", written)
	}
}
