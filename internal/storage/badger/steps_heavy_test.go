//go:build heavy

package badger

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// A step that fails before an install is decided leaves the old data, and the same install can be
// tried again. One that fails after it ends all committing; the next Open finishes the install.
func TestFaultAtEachStepOfAnInstall(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fault := errors.New("no room for that")
	for _, c := range sampledCases() {
		steps := []string{
			"install: spooled", "commit", "install: decided", "install: copy", "install: conclude",
		}
		if c.full {
			steps = []string{"commit", "switch: before", "switch: decided"}
		}
		for _, step := range steps {
			t.Run(c.name+"/"+step, func(t *testing.T) {
				o := Options{Dir: t.TempDir(), Node: "node", MinFree: -1}
				var broken atomic.Bool
				o.Hooks.Step = func(s string) error {
					if broken.Load() && s == step {
						return fault
					}
					return nil
				}
				o.Hooks.Commit = func() error {
					if broken.Load() && step == "commit" {
						return fault
					}
					return nil
				}
				e := c.open(t, o)
				st := script{seed: 1, keys: 200, long: true}.stage(t, e, stepsHistory(t, 1), c.full,
					c.mixed)
				broken.Store(true)
				err := st.Install(stepsNew)
				broken.Store(false)
				decided := slices.Contains([]string{
					"install: decided", "install: copy", "install: conclude", "switch: decided",
				}, step)
				switch {
				case step == "switch: decided": // the new data is there; what comes then fails
				case !errors.Is(err, fault):
					t.Fatalf("install: %v, want the fault", err)
				case decided:
					c.is(t, e, false) // readers stay where they are
					if err := e.Flush(t.Context()); !errors.Is(err, fault) {
						t.Fatalf("after a decided install that failed, Flush says %v", err)
					}
				// The transaction that decides: nobody knows whether it is on the disk.
				case step == "commit" && !c.full:
					if err := e.Flush(t.Context()); !errors.Is(err, fault) {
						t.Fatalf("after an install of unknown outcome, Flush says %v", err)
					}
				default:
					c.is(t, e, false)
					if err := st.Install(stepsNew); err != nil {
						t.Fatalf("the second try: %v", err)
					}
					decided = true
				}
				_ = e.Close() // tells of the fault, if there was one
				e = openTest(t, Options{Dir: o.Dir, Node: "node", MinFree: -1})
				c.is(t, e, decided)
				if left := leftovers(t, e.dir); len(left) > 0 {
					t.Fatalf("left over: %v", left)
				}
			})
		}
	}
}
