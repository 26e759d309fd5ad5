//go:build heavy

package kvarchive

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// Run these benchmarks with -benchtime=1x -v. They put their files below TMPDIR.
var (
	costEntries = flag.Int("entries", 1_000_000, "entries of 100 bytes in the benchmarks")
	costCuts    = flag.Int("cuts", 20, "incremental cuts in BenchmarkRestore")
)

func entryKey(i int) []byte { return fmt.Appendf(nil, "entry/%010d", i) }

// filled returns a standalone node. Without dir it is in memory.
func filled(b *testing.B, dir string) *kv.Node {
	n, err := kv.Open(b.Context(),
		kv.Options{Dir: dir, Sync: kv.SyncNever, Patience: time.Minute})
	must(b, err)
	b.Cleanup(func() { n.Close() })
	load(b, n)
	return n
}

func load(b testing.TB, n *kv.Node) {
	for from := 0; from < *costEntries; from += 1000 {
		var batch kv.Batch
		for i := from; i < min(from+1000, *costEntries); i++ {
			batch.Set(entryKey(i), noise(100))
		}
		_, err := n.Write(b.Context(), &batch)
		must(b, err)
	}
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
		for range 40 {
			must(b, n.Set(b.Context(), entryKey(rand.IntN(*costEntries)), noise(100)))
		}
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
