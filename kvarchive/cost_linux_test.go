package kvarchive

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// Run these benchmarks with -benchtime=1x -v. They put their files below TMPDIR.
var (
	costEntries = flag.Int("entries", 1_000_000, "entries of 100 bytes in the benchmarks")
	costWindow  = flag.Duration("window", 30*time.Second, "length of a turn of BenchmarkWriters")
	costCuts    = flag.Int("cuts", 20, "incremental cuts in BenchmarkRestore")
)

func entryKey(i int) []byte { return fmt.Appendf(nil, "entry/%010d", i) }

// filled returns a standalone node. Without dir it is in memory.
func filled(b *testing.B, dir string) *kv.Node {
	n, err := kv.Open(b.Context(), kv.Options{Dir: dir, Patience: time.Minute})
	must(b, err)
	b.Cleanup(func() { n.Close() })
	noise := rand.NewChaCha8([32]byte{})
	for from := 0; from < *costEntries; from += 1000 {
		var batch kv.Batch
		for i := from; i < min(from+1000, *costEntries); i++ {
			value := make([]byte, 100)
			noise.Read(value)
			batch.Set(entryKey(i), value)
		}
		_, err := n.Write(b.Context(), &batch)
		must(b, err)
	}
	return n
}

// oneCut runs an archive until it has made a cut.
func oneCut(b *testing.B, n *kv.Node, s Store) {
	began := time.Now()
	defer runOn(b, n, s, Options{Every: minEvery})()
	for !n.Status().Archive.LastCut.After(began) {
		if pass(10 * time.Millisecond); time.Since(began) > 30*time.Minute {
			b.Fatalf("no cut: %+v", n.Status().Archive)
		}
	}
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// writeFor lets 20 writers make up to 2,000 writes a second, and returns how long each took.
func writeFor(b *testing.B, n *kv.Node, d time.Duration) (took []time.Duration) {
	ctx, cancel := context.WithTimeout(b.Context(), d)
	defer cancel()
	var writers sync.WaitGroup
	each := make([][]time.Duration, 20)
	for w := range each {
		writers.Go(func() {
			value := make([]byte, 100)
			for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
				began := time.Now()
				if err := n.Set(b.Context(), entryKey(rand.IntN(*costEntries)), value); err != nil {
					b.Error(err)
				}
				each[w] = append(each[w], time.Since(began))
			}
		})
	}
	writers.Wait()
	return slices.Concat(each...)
}

// BenchmarkWriters alternates between writes without an archive, and with a default one.
func BenchmarkWriters(b *testing.B) {
	for _, engine := range []string{"memory", "disk"} {
		b.Run(engine, func(b *testing.B) {
			n, s := filled(b, map[string]string{"disk": b.TempDir()}[engine]), Dir(b.TempDir())
			began, cpu := time.Now(), processorTime()
			oneCut(b, n, s)
			b.Logf("the full cut: %v, %v of a processor", time.Since(began), processorTime()-cpu)
			for turn := range 6 {
				before, err := Moments(b.Context(), s)
				must(b, err)
				stop, cpu := func() {}, processorTime()
				if turn%2 == 1 {
					stop = runOn(b, n, s, Options{})
				}
				took := writeFor(b, n, *costWindow)
				stop()
				cpu = processorTime() - cpu
				after, err := Moments(b.Context(), s)
				must(b, err)
				slices.Sort(took)
				b.Logf("%d cuts: %d writes, median %v, p99 %v, max %v; %v of a processor",
					len(after)-len(before), len(took), took[len(took)/2], took[len(took)*99/100],
					took[len(took)-1], cpu.Round(time.Millisecond))
			}
		})
	}
}

// BenchmarkRestore reports the peak memory of kvctl restore -at, into the directory of a host.
func BenchmarkRestore(b *testing.B) {
	dir := b.TempDir()
	kvctl, archive := filepath.Join(dir, "kvctl"), filepath.Join(dir, "archive")
	build := exec.Command("go", "build", "-o", kvctl, "../cmd/kvctl")
	if out, err := build.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	n := filled(b, filepath.Join(dir, "node"))
	for range 1 + *costCuts {
		writeFor(b, n, 20*time.Millisecond)
		oneCut(b, n, Dir(archive))
	}
	must(b, n.Close())
	for b.Loop() {
		cmd := exec.CommandContext(b.Context(), kvctl, "restore", "-at", "latest", "-cluster", "c",
			"-id", "a", "-peers", "a=127.0.0.1:7000", "-dir", b.TempDir(), archive)
		cmd.Stdout, cmd.Stderr = b.Output(), b.Output()
		peaks := runWatched(b, cmd)
		b.ReportMetric(peaks["VmHWM"], "MiB-resident")
		b.ReportMetric(peaks["RssAnon"], "MiB-without-files")
		cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		b.ReportMetric(cpu.Seconds(), "cpu-s")
	}
}

// runWatched returns the peaks of a process's memory. Its Maxrss would include that of its parent.
func runWatched(b *testing.B, cmd *exec.Cmd) (peaks map[string]float64) {
	must(b, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	field := regexp.MustCompile(`(\w+):\s+(\d+) kB`)
	for peaks = map[string]float64{}; ; {
		select {
		case err := <-ended:
			must(b, err)
			return peaks
		case <-time.After(20 * time.Millisecond):
		}
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		for _, m := range field.FindAllStringSubmatch(string(status), -1) {
			kiB, _ := strconv.ParseFloat(m[2], 64)
			peaks[m[1]] = max(peaks[m[1]], kiB/1024)
		}
	}
}
