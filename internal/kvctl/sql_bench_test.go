//go:build heavy && linux

package kvctl

import (
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

type benchOrder struct {
	Tenant  string
	ID      int64
	Email   string
	Status  string
	Cents   int64
	Paid    bool
	Created time.Time
	Note    string
}

// benchOrders has 100 tenants of 3,000 records.
const benchOrders = 300_000

func newBenchOrder(i int64) benchOrder {
	return benchOrder{Tenant: fmt.Sprint("t", i%100), ID: i,
		Email:  fmt.Sprintf("user%d@example.com", i),
		Status: []string{"new", "paid", "sent"}[i%3], Cents: i * 7919 % 100_000, Paid: i%3 > 0,
		Created: time.Unix(1_800_000_000+i, 0).UTC(), Note: fmt.Sprintf("%0100d", i*7919%benchOrders)}
}

// BenchmarkSQL reports the CPU seconds of kvctl, which is a process of its own, and of the host,
// and the peak resident memory of kvctl. The sum of the seconds is to stay within 0.2 for one ID,
// 0.4 for one tenant and 12 for group-all, and the memory within 160 MiB.
func BenchmarkSQL(b *testing.B) {
	program := filepath.Join(b.TempDir(), "kvctl")
	out, err := exec.Command("go", "build", "-o", program, "../../cmd/kvctl").CombinedOutput()
	if err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	serveBenchOrders(b)
	const grouped = "SELECT status, count(*), sum(cents) FROM orders GROUP BY status"
	for _, c := range []struct {
		name  string
		args  []string
		lines int
	}{
		{"one-ID", []string{"SELECT * FROM orders WHERE _id1 = 't7' AND _id2 = 107"}, 2},
		{"one-tenant", []string{"-tenant", "t7", grouped}, 4},
		{"group-all", []string{grouped}, 4},
		{"sort-all", []string{"SELECT * FROM orders ORDER BY note"}, benchOrders + 1},
		{"join-all", []string{"SELECT count(*) FROM orders JOIN orders b USING (email)"}, 2},
	} {
		b.Run(c.name, func(b *testing.B) {
			var client time.Duration
			var peakKiB int
			before := ownCPU(b)
			for b.Loop() {
				cmd := exec.CommandContext(b.Context(), program, append([]string{"sql"}, c.args...)...)
				output := &watchedOutput{cmd: cmd}
				var errs strings.Builder
				cmd.Stdout, cmd.Stderr = output, &errs
				if err := cmd.Run(); err != nil || output.lines != c.lines {
					b.Fatalf("%d lines, %v\n%s", output.lines, err, &errs)
				}
				client += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
				peakKiB = max(peakKiB, output.peakKiB)
			}
			b.ReportMetric(client.Seconds()/float64(b.N), "kvctl-s")
			b.ReportMetric((ownCPU(b)-before).Seconds()/float64(b.N), "host-s")
			if c.lines > benchOrders { // a short output may arrive after the process has ended
				b.ReportMetric(float64(peakKiB)/1024, "kvctl-MiB")
			}
		})
	}
}

func serveBenchOrders(b *testing.B) {
	n, err := kv.Open(b.Context(), kv.Options{Dir: b.TempDir(), Sync: kv.SyncNever})
	testkit.Must(b, err)
	b.Cleanup(func() { _ = n.Close() })
	orders := kvtable.New("orders",
		func(o benchOrder) kvtable.Key { return kvtable.K(o.Tenant, o.ID) },
		kvtable.Options[benchOrder]{Partitioned: true})
	orders.Index("status", func(o benchOrder) kvtable.Key { return kvtable.K(o.Tenant, o.Status) })
	testkit.Must(b, orders.Prepare(b.Context(), n))
	for from := int64(0); from < benchOrders; from += 1000 {
		testkit.Must(b, n.Transact(b.Context(), func(tx *kv.Tx) error {
			for i := range int64(1000) {
				if err := orders.Put(tx, newBenchOrder(from+i)); err != nil {
					return err
				}
			}
			return nil
		}))
	}
	server := httptest.NewServer(deskAdmin(n))
	b.Cleanup(server.Close)
	b.Setenv("KVCTL_ADDR", server.URL)
	b.Setenv("KVCTL_TOKEN", deskToken)
}

func ownCPU(b *testing.B) time.Duration {
	var usage syscall.Rusage
	testkit.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// watchedOutput counts the lines of a process, and reads its peak memory now and then. The peak
// that getrusage reports includes the parent's.
type watchedOutput struct {
	cmd           *exec.Cmd
	lines, writes int
	peakKiB       int
}

func (o *watchedOutput) Write(text []byte) (int, error) {
	o.lines += strings.Count(string(text), "\n")
	o.writes++
	if o.writes%100 == 0 {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", o.cmd.Process.Pid))
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		_, _ = fmt.Sscan(rest, &o.peakKiB)
	}
	return len(text), nil
}
