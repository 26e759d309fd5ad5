//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// resumedBuild is a full sync with long values, in which one shard begins anew.
type resumedBuild struct {
	shards [cluster.NumShards][]record.Record
	all    map[string]record.Record
}

const resumedBuildKeys = 600

func newResumedBuild() *resumedBuild {
	var b resumedBuild
	b.shards, b.all = buildShards(rand.New(rand.NewPCG(7, 1)), resumedBuildKeys, 100)
	return &b
}

// run stages and installs the sync. The result is nil if there is no staging store.
func (b *resumedBuild) run(t *testing.T, e *Engine) (storage.Staging, error) {
	st, err := e.Stage(fullPlan(buildHistory(t)))
	if err != nil {
		return nil, err
	}
	if err := bringAll(st, &b.shards, 1); err != nil {
		return st, err
	}
	const again = 100
	if err := bring(st, again, b.shards[again]); err != nil {
		return st, err
	}
	return st, st.Install(buildLSN)
}

// A machine whose power fails in a build, or right after its install, finds the old base or the
// whole new one.
func TestPowerLostInABuild(t *testing.T) {
	testkit.Slow(t)
	for _, key := range []byte{0, 1} {
		t.Run(fmt.Sprint("key=", key), func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, SyncAlways)
			m.o.Keys = keysOf(key)
			m.o.Hooks.Step = withoutIndexBuild
			m.over.Store(true)
			old := script{seed: 1, keys: 50, long: true}
			old.fill(t, m.open(), stepsHistory(t, 1), 50)
			e := m.e.Load()
			check(t, e.secure(e.cur.Load()))
			m.over.Store(false)
			b := newResumedBuild()
			_, err := b.run(t, e)
			check(t, err)
			m.cut(theEnd)
			m.over.Store(true)
			check(t, e.Close())
			found := map[cluster.LSN]bool{}
			m.comeBack(func(t testing.TB, e *Engine) {
				found[e.Base().LSN] = true
				if e.Base().LSN == buildLSN {
					checkState(t, e, b.all, resumedBuildKeys)
				} else {
					old.model().check(t, e)
				}
			})
			if len(found) != 2 || !found[50] || !found[buildLSN] {
				t.Errorf("the machine found the bases %v", found)
			}
		})
	}
}

// A change of a file that fails in a build fails the sync. The next sync then succeeds.
func TestFaultAtEachChangeOfABuild(t *testing.T) {
	testkit.Slow(t)
	d := &faulty{}
	e := openTest(t, Options{Hooks: Hooks{FS: d}})
	b := newResumedBuild()
	for at := 1; ; at++ {
		d.arm(at, at%2 == 0)
		st, err := b.run(t, e)
		d.arm(0, false)
		if !errors.Is(err, errFaulty) {
			t.Fatalf("change %d has failed, and the sync says: %v", at, err)
		}
		if st == nil {
			continue
		}
		built := st.(*staging).fresh != nil
		if !built && st.Install(buildLSN) == nil {
			t.Fatalf("change %d has failed, and a second try installs the build", at)
		}
		st.Drop()
		if left := leftovers(t, e.dir); len(left) > 0 {
			t.Fatalf("change %d has failed, and left %v", at, left)
		}
		if built { // other tests fail the changes of the install
			break
		}
	}
	_, err := b.run(t, e)
	check(t, err)
	checkState(t, reopened(t, e), b.all, resumedBuildKeys)
}
