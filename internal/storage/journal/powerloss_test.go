//go:build heavy

package journal

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/powerloss"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

var (
	lossSeed  = flag.Uint64("seed", 0, "the seed of TestPowerLostAtAnyMoment; 0: from TEST_SEED")
	lossCount = flag.Int("losses", testkit.BySize(200, 200, 5000), "how often it loses the power")
)

// owner uses a journal as an engine would, and remembers what it must hold.
type owner struct {
	t       *testing.T
	r       *rand.Rand
	o       Options
	base    cluster.LSN // where the generation began
	runs    []Run       // of the generation, including one that is being appended
	flushed Position
	safe    Position
	losses  int
}

// TestPowerLostAtAnyMoment loses the power before and between the operations on files. In each
// state that the disk may be left in, the journal is a prefix of what was appended, with all that
// was flushed. The owner goes on in one of these states, so that losses follow each other.
func TestPowerLostAtAnyMoment(t *testing.T) {
	testkit.Slow(t)
	seed := *lossSeed
	if seed == 0 {
		seed = testseed.For(t)
	}
	t.Log("seed", seed)
	w := &owner{t: t, r: rand.New(rand.NewPCG(seed, 0)), safe: Start(1, 0)}
	for dir, top := t.TempDir(), t.TempDir(); w.losses < *lossCount; {
		next := w.live(dir, top)
		check(t, os.RemoveAll(dir))
		dir = next
	}
}

// live works in a directory until the power fails, and returns the directory as it is afterwards.
func (w *owner) live(dir, top string) string {
	var d *powerloss.Disk
	ready := false
	d, err := powerloss.New(powerloss.Options{Root: dir, Before: func(op string) {
		if ready && w.r.IntN(4) == 0 {
			check(w.t, os.RemoveAll(w.lose(d, top, "before "+op)))
		}
	}}, top)
	check(w.t, err)
	files, _ := os.ReadDir(dir)
	for _, f := range files { // the disk can bring back only files that it has opened
		file, err := d.OpenFile(filepath.Join(dir, f.Name()), os.O_WRONLY)
		check(w.t, err)
		check(w.t, file.Close())
	}
	ready = true
	w.o = Options{SegmentBytes: 100 + w.r.Int64N(600), Prefill: w.r.IntN(2) == 0, FS: d}
	j := w.open(dir)
	for range w.r.IntN(25) {
		switch n := w.r.IntN(40); {
		case n < 26:
			w.append(j)
		case n < 36:
			w.flush(j, n < 31)
		default: // the process is killed, or the owner begins anew
			check(w.t, j.Close())
			if n == 39 {
				w.base, w.runs, w.flushed = cluster.LSN(w.r.IntN(100)), nil, Position{}
				w.safe = Start(w.safe.Generation+1, w.base)
			}
			j = w.open(dir)
		}
	}
	check(w.t, j.Close())
	return w.lose(d, top, "at rest")
}

func (w *owner) open(dir string) *Journal {
	o := w.o
	o.Reached = w.flushed
	j, err := Open(dir, w.safe, o)
	check(w.t, err)
	w.flushed = j.End()
	w.runs = slices.DeleteFunc(w.runs, func(r Run) bool { return r.Last > w.flushed.LSN })
	return j
}

// append appends a run. Half of them are the same whenever their LSN comes again.
func (w *owner) append(j *Journal) {
	run := runAt(j.End().LSN + 1)
	if w.r.IntN(2) == 0 {
		run.Last += cluster.LSN(w.r.IntN(3))
		run.Entries = fmt.Appendf(make([]byte, w.r.IntN(300)), "%d", w.r.Uint64())
	}
	w.runs = append(w.runs, run)
	_, err := j.Append(run)
	check(w.t, err)
}

func (w *owner) flush(j *Journal, becomeSafe bool) {
	end, err := j.Flush()
	check(w.t, err)
	if w.flushed = end; becomeSafe {
		w.safe = end
		check(w.t, j.Trim(end, w.r.Int64N(2000), time.Time{}))
	}
}

// lose verifies some states in which a loss of power may leave the disk now. It returns one more
// directory in such a state, which it has not touched.
func (w *owner) lose(d *powerloss.Disk, top, when string) string {
	w.losses++
	states, err := d.States(top, 6, w.r)
	check(w.t, err)
	kept, err := os.MkdirTemp(top, "kept")
	check(w.t, err)
	check(w.t, os.CopyFS(kept, os.DirFS(states[w.r.IntN(len(states))].Dir)))
	for _, s := range states {
		if err := w.verify(s.Dir); err != nil {
			w.t.Fatalf("the power fails %s; %s: %v", when, s.What, err)
		}
		check(w.t, os.RemoveAll(s.Dir))
	}
	return kept
}

func (w *owner) verify(dir string) error {
	j, err := Open(dir, w.safe, Options{Reached: w.flushed, FS: quickFS{}})
	if err != nil {
		return err
	}
	defer j.Close()
	last := j.Floor()
	if last > w.safe.LSN || last < w.base {
		return fmt.Errorf("the floor is %d, and the safe position %+v", last, w.safe)
	}
	want := slices.DeleteFunc(slices.Clone(w.runs), func(r Run) bool { return r.Last <= last })
	for run, err := range j.Runs(last) {
		if err != nil {
			return err
		}
		if len(want) == 0 || !same(run, want[0]) {
			return fmt.Errorf("after %d comes a run up to %d that was not appended", last, run.Last)
		}
		last, want = run.Last, want[1:]
	}
	if last != j.End().LSN {
		return fmt.Errorf("the runs end at %d, and the journal at %d", last, j.End().LSN)
	}
	return nil
}
