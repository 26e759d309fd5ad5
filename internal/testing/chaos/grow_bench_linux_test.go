package chaos

import (
	"flag"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

var benchWriters = flag.Int("writers", 64, "how many writers BenchmarkSpread runs in each host")

// Single writes through three hosts, to one group and to three. Each host makes a third of them.
//
// With three processors or more, each host has its own. With fewer the hosts share them, and the
// rate shows only what Spread costs, not what it gains. The processor time of the busiest host then
// hints at the limit of separate machines. Disk and network are shared in any case, and with three
// copies each of three hosts stores every write.
func BenchmarkSpread(b *testing.B) {
	for _, spread := range []bool{false, true} {
		b.Run(fmt.Sprint("Spread=", spread), func(b *testing.B) {
			s := newGrowingSite(b, founders, 0, hostArg{Spread: spread})
			s.cpus = shareProcessors(b, founders)
			s.add(0, 1, 2)
			s.rest(func(now survey) bool { return !spread || now.leaders() == founders })
			each := 100 * *benchWriters
			before, writes := s.processorTimes(), 0
			for b.Loop() {
				must(b, s.onAll(func(i int, p *proc) error {
					first := (writes + i*each) % 300_000 // a longer run meets no larger store
					f := Flood{First: first, Writes: each, Writers: *benchWriters}
					return p.call("Flood", f, new(int), s.patience())
				}))
				writes += founders * each
			}
			var costs []float64
			for i, after := range s.processorTimes() {
				costs = append(costs, float64((after-before[i]).Microseconds())/float64(writes))
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(writes)/b.Elapsed().Seconds(), "writes/s")
			b.ReportMetric(slices.Max(costs), "busiest-cpu-µs/write")
			b.ReportMetric(slices.Min(costs), "idlest-cpu-µs/write")
		})
	}
}

// shareProcessors gives each host as many processors as the others. It returns nil if there are
// too few.
func shareProcessors(b *testing.B, hosts int) []unix.CPUSet {
	var all unix.CPUSet
	must(b, unix.SchedGetaffinity(0, &all))
	each := all.Count() / hosts
	if each == 0 {
		b.Logf("%d hosts share %d processors: the rate cannot show a gain", hosts, all.Count())
		return nil
	}
	b.Logf("each host has %d processors of its own", each)
	sets := make([]unix.CPUSet, hosts)
	for cpu, given := 0, 0; given < each*hosts; cpu++ {
		if all.IsSet(cpu) {
			sets[given/each].Set(cpu)
			given++
		}
	}
	return sets
}

func (s *growingSite) processorTimes() []time.Duration {
	times := make([]time.Duration, len(s.procs))
	must(s.t, s.onAll(func(i int, p *proc) error {
		return p.call("ProcessorTime", 0, &times[i], s.patience())
	}))
	return times
}

// ProcessorTime tells how much the process has used.
func (s *hostService) ProcessorTime(_ int, used *time.Duration) error {
	var u syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	*used = time.Duration(u.Utime.Nano() + u.Stime.Nano())
	return err
}
