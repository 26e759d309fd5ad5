//go:build heavy

package kvarchive

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvlock"
)

// No host has the key. Each shows the damage, and the next cut is whole.
func TestDamageIsFoundAndRepaired(t *testing.T) {
	testkit.Slow(t)
	for _, test := range []struct {
		object, says string
		at           int
	}{
		{"_full", "has changed", 500}, {"_step", "has changed", 999}, {"_step", "is missing", -1},
		{"_full", "is missing", -1}, {"_4_", "manifest", 990},
	} {
		inRig(t, 2, 1, func(r *rig) {
			keys := newKeys(r.T)
			r.options.CheckEvery, r.options.Cipher = 6*every, publicCipher(r.T, keys)
			r.options.Keep = 20 * every
			r.run(0)
			r.work(0, 3)
			r.run(1)
			pass(2 * every)
			names := r.store.names(test.object)
			r.store.harm(names[len(names)-1], test.at)
			r.awaitTrouble(1, r.options.CheckEvery+every, "damage was found", test.says)
			// The survey takes the word of one node, and the news reach the nodes one by one.
			r.awaitTrouble(0, every, "damage was found", test.says)
			report, err := kvhttp.Survey(r.Context(), r.Node(1))
			if must(r, err); len(report.Problems) != 1 ||
				report.Problems[0].Kind != "archive_trouble" {
				r.Errorf("%+v: the problems are %+v", test, report.Problems)
			}
			pass(every / 10) // the status shows the damage before the cut that repairs it
			r.options.Cipher = cipherOf(r.T, keys)
			r.checkNow()
			r.awaitTrouble(1, r.options.Keep+r.options.CheckEvery) // the lost moments expire
			a := r.Node(1).Status().Archive
			if time.Since(a.Checked) > r.options.CheckEvery+2*every {
				r.Errorf("%+v: %+v", test, a)
			}
		})
	}
}

// The holder that has found the damage cannot repair it, and stops.
func TestNextHolderKnowsOfDamage(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		r.options.CheckEvery = 3 * every
		stop := r.run(0)
		r.work(0, 2)
		r.store.harm(r.store.names("_full")[0], 500)
		r.store.setFault(func(_ context.Context, op, _ string) error {
			return map[bool]error{true: errAway}[op == "put"]
		})
		r.awaitTrouble(0, 5*every, "has changed")
		stop()
		r.store.setFault(nil)
		r.options.CheckEvery = time.Hour
		r.run(0)
		pass(every / 2)
		r.checkNow()
	})
}

func TestStoreThatLostAllStaysAProblem(t *testing.T) {
	testkit.Slow(t)
	inRig(t, 1, 2, func(r *rig) {
		r.options.CheckEvery, r.options.Keep = 4*every, 20*every
		r.run(0)
		r.work(0, 3)
		pass(every / 10)
		for _, name := range r.store.names("") {
			r.store.harm(name, -1)
		}
		r.work(0, 15)
		r.awaitTrouble(0, 0, "lost all", "not mounted")
		r.checkNow()
		r.awaitTrouble(0, 10*every)
	})
}

func TestCheckThatIsTooSlowIsTrouble(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		r.pad(10, 10_000)
		r.options.CheckEvery, r.options.CheckBytesPerSecond = 3*every, 10_000
		r.run(0)
		pass(5 * every)
		r.awaitTrouble(0, 0)
		r.awaitTrouble(0, 2*every, "read back", "CheckBytesPerSecond")
	})
}

func TestRefusedDeletionsAreTrouble(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		r.options.Keep = 10 * every
		r.store.setFault(func(_ context.Context, op, _ string) error {
			return map[bool]error{true: errAway}[op == "delete"]
		})
		r.run(0)
		r.awaitTrouble(0, 5*every, "not removed", errAway.Error())
		r.store.setFault(nil)
		r.awaitTrouble(0, 5*every)
	})
}

func TestArchiveThatNobodyRunsIsLateUntilItIsRetired(t *testing.T) {
	inRig(t, 2, 1, func(r *rig) {
		r.options.WarnAfter = 5 * every
		stop := r.run(1)
		r.work(0, 1)
		if err := Retire(r.Context(), r.Node(0), ""); !errors.Is(err, kvlock.ErrHeld) {
			r.Errorf("while it runs: %v", err)
		}
		stop()
		r.Kill(1)
		pass(20 * time.Second)
		if a := r.Node(0).Status().Archive; a.Name != "main" || a.Age < 20*time.Second ||
			a.WarnAfter != r.options.WarnAfter {
			r.Errorf("the primary shows %+v", a)
		}
		must(r, Retire(r.Context(), r.Node(0), ""))
		if pass(20 * time.Second); r.Node(0).Status().Archive != (kv.ArchiveStatus{}) {
			r.Errorf("after Retire: %+v", r.Node(0).Status().Archive)
		}
	})
}

// The host that drills is not the holder. At first it has the wrong key.
func TestDrill(t *testing.T) {
	testkit.Slow(t)
	inRig(t, 1, 2, func(r *rig) {
		keys := newKeys(r.T)
		r.options.Cipher = publicCipher(r.T, keys)
		r.run(0)
		r.work(0, 2)
		r.options.DrillDir, r.options.DrillEvery = r.TempDir(), 8*every
		wrong := keys
		wrong.Private = newKeys(r.T).Private
		r.options.Cipher = cipherOf(r.T, wrong)
		stop := r.run(1)
		r.awaitTrouble(0, 5*every, "a drill has failed", "no key")
		stop()
		r.options.Cipher = cipherOf(r.T, keys)
		began := time.Now()
		r.run(1)
		r.awaitTrouble(0, 4*every)
		left, _ := os.ReadDir(r.options.DrillDir)
		if a := r.Node(0).Status().Archive; a.Drilled.Before(began) || len(left) > 0 ||
			strings.Contains(a.Failure, "drill") {
			r.Errorf("%+v; the drill has left %v", a, left)
		}
	})
}

func TestNewHolderNoticesAMissingStep(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		stop := r.run(0)
		r.work(0, 3)
		stop()
		r.store.harm(r.store.names("_step")[0], -1)
		r.run(0)
		r.awaitTrouble(0, 2*every, "is missing")
		r.checkNow()
	})
}

func TestFileThatCannotBeReadIsReplaced(t *testing.T) {
	inRig(t, 1, 1, func(r *rig) {
		r.options.CheckEvery = 4 * every
		stop := r.run(0)
		r.work(0, 2)
		stop()
		full := r.store.names("_full")[0]
		r.store.setFault(func(_ context.Context, op, name string) error {
			return map[bool]error{true: errAway}[op == "get" && name == full]
		})
		r.run(0)
		r.awaitCut(0, 2*every)
		r.awaitTrouble(0, 12*every, "damage was found", errAway.Error())
		r.checkNow()
	})
}
