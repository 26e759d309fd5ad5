//go:build heavy && linux

package kvctl

import (
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// BenchmarkMove exports a store, imports that into another, and checks that they are equal.
// For each command it reports the time, the peak resident memory of kvctl, which is a process of
// its own, and the peak live heap of the process that has the store.
func BenchmarkMove(b *testing.B) {
	program := filepath.Join(b.TempDir(), "kvctl")
	if out, err := exec.Command("go", "build", "-o", program, "../../cmd/kvctl").CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	for _, count := range []int{500_000, 5_000_000} {
		b.Run(fmt.Sprint("memory/", count), func(b *testing.B) { move(b, program, count, "", "") })
		b.Run(fmt.Sprint("disk/", count), func(b *testing.B) { move(b, program, count, "a", "b") })
	}
}

func move(b *testing.B, program string, count int, from, to string) {
	b.Chdir(b.TempDir())
	var want digest
	withStore(b, from, func(n *kv.Node) {
		want = fill(b, n, count)
		measure(b, "export", program, "export", "-out", "all")
		measure(b, "", program, "backup", "backup")
	})
	withStore(b, to, func(n *kv.Node) {
		measure(b, "import", program, "import", "all")
		holds(b, n, want)
		b.Log("the stores are equal")
	})
	measure(b, "export-backup", program, "export", "-backup", "backup", "-out", "second")
	measure(b, "", "cmp", "all", "second")
}

// BenchmarkRecords exports a table of records of about 250 bytes, from a store and from its backup.
// kvctl's memory must not grow with their number.
func BenchmarkRecords(b *testing.B) {
	program := filepath.Join(b.TempDir(), "kvctl")
	if out, err := exec.Command("go", "build", "-o", program, "../../cmd/kvctl").CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	for _, count := range []int{200_000, 1_000_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			b.Chdir(b.TempDir())
			withStore(b, "", func(n *kv.Node) {
				for from := 0; from < count; from += 2000 {
					var batch kv.Batch
					for i := from; i < from+2000; i++ {
						batch.Set(fmt.Appendf(nil, "kvtable/notes/r/%08d#", i),
							fmt.Appendf(nil, `1 0 $ {"ID":"%08d","Text":"%0220d"}`, i, i))
					}
					if _, err := n.Write(b.Context(), &batch); err != nil {
						b.Fatal(err)
					}
				}
				measure(b, "live", program, "export", "-records", "-out", "live")
				measure(b, "", program, "backup", "backup")
			})
			measure(b, "backup", program, "export", "-records", "-backup", "backup", "-out", "second")
			measure(b, "", "cmp", "live/notes.jsonl", "second/notes.jsonl")
		})
	}
}

func withStore(b *testing.B, dir string, f func(*kv.Node)) {
	n, err := kv.Open(b.Context(), kv.Options{Dir: dir, Sync: kv.SyncNever})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Close()
	server := httptest.NewServer(deskAdmin(n))
	defer server.Close()
	b.Setenv("KVCTL_ADDR", server.URL)
	b.Setenv("KVCTL_TOKEN", deskToken)
	f(n)
}

// measure reads the peak from /proc, because that of getrusage includes the parent's.
func measure(b *testing.B, name string, program ...string) {
	var out strings.Builder
	cmd := exec.CommandContext(b.Context(), program[0], program[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &out
	runtime.GC()
	began, ended := time.Now(), make(chan error, 1)
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	go func() { ended <- cmd.Wait() }()
	var peakKiB, heap uint64
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for tick := time.Tick(20 * time.Millisecond); ; {
		select {
		case <-tick:
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
			_, rest, _ := strings.Cut(string(status), "VmHWM:")
			_, _ = fmt.Sscan(rest, &peakKiB)
			metrics.Read(live)
			heap = max(heap, live[0].Value.Uint64())
		case err := <-ended:
			if err != nil {
				b.Fatalf("%q: %v\n%s", program, err, &out)
			} else if name != "" {
				b.Logf("%s: %v, %d KiB", name, cmd.ProcessState.UserTime(), peakKiB)
				b.ReportMetric(time.Since(began).Seconds(), name+"-s")
				b.ReportMetric(float64(peakKiB)/1024, name+"-kvctl-MiB")
				b.ReportMetric(float64(heap>>20), name+"-store-MiB")
			}
			return
		}
	}
}
