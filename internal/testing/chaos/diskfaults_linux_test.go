package chaos

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
)

var diskFaults = flag.Int("diskfaults", testkit.BySize(1, 1, 6),
	"how many faults TestDiskFaults lets disks have")

const faultsOfAFleet = 25 // then its copies are compared, and others go on with empty disks

// diskTrial is a fleet one of whose disks has a fault, at a time.
type diskTrial struct {
	f     *fleet
	w     *workload
	rnd   *rand.Rand
	count map[string]int // of calls that failed, by their kind
	hurt  map[*proc]bool // a fault has met its data since it was last empty
	after map[string]int // what was done about it
}

// While a disk fails in one way or another, and another process may die, the others go on. No
// process ends by itself, nothing that was acknowledged is lost or outdated, and whoever cannot go
// on says so, and is put right by a restart.
func TestDiskFaults(t *testing.T) {
	s := seed(t)
	calls, after := map[string]int{}, map[string]int{}
	for done := 0; done < *diskFaults && !t.Failed(); done += faultsOfAFleet {
		t.Run(fmt.Sprint("fleet", done/faultsOfAFleet), func(t *testing.T) {
			f := newFleet(t, 3)
			f.settled(time.Minute)
			d := &diskTrial{f: f, w: newWorkload(f), rnd: rand.New(rand.NewPCG(s, uint64(done))), count: calls, after: after, hurt: map[*proc]bool{}}
			d.w.start(s + uint64(done))
			d.w.wg.Go(func() { d.fill(rand.New(rand.NewPCG(s, uint64(done)+7))) })
			// Some faults meet no call. A short run goes on until one has.
			for n := 0; n < faultsOfAFleet && (done+n < *diskFaults || total(calls) == 0); n++ {
				d.round(n)
			}
			d.w.end()
			for _, p := range f.procs { // what is in memory only is gone
				p.kill()
			}
			for _, p := range f.procs {
				must(t, d.startAgain(p))
			}
			f.settled(time.Minute)
			t.Log(d.w)
			d.w.check(t, f.same(30*time.Second))
		})
	}
	t.Logf("calls that failed: %v; processes afterwards: %v", calls, after)
	if total(calls) == 0 {
		t.Error("no call has failed")
	}
}

func total(counts map[string]int) (sum int) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// fill writes so much that tables and value logs are written and compacted all the time.
func (d *diskTrial) fill(rnd *rand.Rand) {
	for n := 0; ; n++ {
		select {
		case <-d.w.stop:
			return
		case <-time.After(50 * time.Millisecond):
		}
		size := []int{900, 3900}[n%2] // in the tables, and in the value log
		d.w.do(rnd, Op{Kind: "bulk", Key: fmt.Sprintf("{bulk-%d-%d}", size, rnd.IntN(50)), Value: fmt.Sprint(n, " "), Size: size})
	}
}

// breakage is a fault, and what has to happen so that it is met: nothing but writes, a start, or a
// reset of the node.
func (d *diskTrial) breakage() (b Breakage, during string) {
	full, gone := []syscall.Errno{syscall.EIO, syscall.ENOSPC, syscall.EROFS}, []syscall.Errno{syscall.EIO, syscall.EROFS}
	kind := []struct {
		call, dirs, during string
		errs               []syscall.Errno
	}{
		{"write", "data raft", "writes start reset", full},
		{"write", "raft", "writes", full},
		{"sync", "data raft", "writes start reset", full[:2]},
		{"sync", "raft", "writes", full[:2]},
		{"sync map", "data", "writes start reset", full[:2]},
		{"open", "data", "writes start reset", append(full, syscall.EMFILE, syscall.ENFILE)},
		{"open", "raft", "start", append(full, syscall.EMFILE, syscall.ENFILE)},
		{"resize", "data", "writes start reset", full},
		{"remove", "data", "writes start reset", gone},
		{"rename", "data", "start reset", full},
		{"mkdir", "data", "reset", full},
	}[d.rnd.IntN(11)]
	one := func(list string) string { all := strings.Fields(list); return all[d.rnd.IntN(len(all))] }
	b = Breakage{Call: kind.call, Dir: one(kind.dirs), Errno: kind.errs[d.rnd.IntN(len(kind.errs))], Short: d.rnd.IntN(3) == 0}
	b.Skip, b.Times = d.rnd.IntN(3), d.rnd.IntN(3) // 0: all; 1: a flush that fails once, and then seems to be well
	return b, one(kind.during)
}

// round lets the disk of one process fail for a moment, while something happens that needs it.
func (d *diskTrial) round(n int) {
	f := d.f
	f.t.Helper()
	i := d.rnd.IntN(len(f.procs))
	if at := f.primary(); at >= 0 && d.rnd.IntN(2) == 0 {
		i = at
	}
	p := f.procs[i]
	b, during := d.breakage()
	what := fmt.Sprintf("fault %d, of %s: %v", n, p.id(), b)
	d.hurt[p] = d.hurt[p] || b.Dir == "data"
	var wg sync.WaitGroup
	var killed *proc
	switch {
	case during == "start":
		what += ", while it starts"
		p.kill()
		p.breaker.set(&b)
		p.arg.Asks = true
		err := p.start()
		p.arg.Asks = false
		if err != nil && !errors.Is(err, errRefused) && !errors.Is(err, errDamaged) {
			f.t.Fatalf("%s: %v", what, err)
		}
		if err != nil {
			d.count[b.Call]++
			d.after["not started"]++
			p.breaker.set(nil)
			f.t.Logf("%s: %v", what, err)
			must(f.t, d.startAgain(p))
			f.settled(time.Minute)
			return
		}
	case during == "reset":
		what += ", while it is reset"
		must(f.t, p.breaks(b))
		wg.Go(func() { _ = p.call("Order", Order{Kind: "reset", Timeout: 5 * time.Second}, new(int), 6*time.Second) })
	case d.rnd.IntN(2) == 0: // the others elect and promote
		killed = f.procs[(i+1+d.rnd.IntN(2))%len(f.procs)]
		what += fmt.Sprintf(", while %s is dead", killed.id())
		must(f.t, p.breaks(b))
		killed.kill()
	default:
		must(f.t, p.breaks(b))
	}
	hits := d.awaited(p)
	wg.Wait()
	p.breaker.set(nil)
	if err := p.call("State", 0, new(State), 10*time.Second); err != nil || p.ended() {
		f.t.Fatalf("%s: the process has ended, or hangs: %v", what, err)
	}
	d.count[b.Call] += hits
	f.t.Logf("%s: %d calls failed", what, hits)
	if killed != nil {
		must(f.t, killed.start())
	}
	must(f.t, d.repaired(i))
	f.settled(time.Minute)
}

// breaks lets system calls of a process fail from now on.
func (p *proc) breaks(b Breakage) error {
	p.breaker.set(&b)
	return p.call("Ask", 0, new(int), 10*time.Second)
}

// awaited waits until a call has failed, and a little longer.
func (d *diskTrial) awaited(p *proc) int {
	for end := time.Now().Add(3 * time.Second); p.breaker.failed() == 0 && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
	}
	time.Sleep(time.Duration(d.rnd.IntN(500)) * time.Millisecond)
	return p.breaker.failed()
}

// repaired does for a process what the documentation says of a node or a voter that has failed, and
// now and then restarts one that goes on: what it has written must be there.
func (d *diskTrial) repaired(i int) error {
	p := d.f.procs[i]
	s, err := p.state()
	what := "go on"
	switch {
	case err != nil:
		return err
	case s.State == "Failed":
		what = "node failed"
	case s.Fault != "":
		what = "voter failed"
	case d.rnd.IntN(3) == 0:
		what = "killed"
	}
	d.after[what]++
	if what == "go on" {
		return nil
	}
	p.kill()
	return d.startAgain(p)
}

// startAgain starts a process whose disk is well again. If the fault has damaged its data, it does
// what the error says: it removes the data, and lets the node sync anew.
func (d *diskTrial) startAgain(p *proc) error {
	err := p.start()
	if !errors.Is(err, errDamaged) || !d.hurt[p] {
		return err
	}
	d.after["data removed"]++
	d.hurt[p] = false
	if err := os.RemoveAll(p.arg.dataDir()); err != nil {
		return err
	}
	return p.start()
}
