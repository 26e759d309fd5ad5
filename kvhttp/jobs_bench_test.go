//go:build heavy && unix

package kvhttp_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
)

// BenchmarkThePageOfJobs shows each view of 100,000 failing jobs in 100 lanes. It reports the
// processor time of the whole process, and whether the view says that its counts are lower bounds.
func BenchmarkThePageOfJobs(b *testing.B) {
	n, err := kv.Open(b.Context(), kv.Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Close()
	p := newPostOffice(b, n, time.Hour)
	for lane := range 100 {
		m := mail{fmt.Sprintf("Ann Lee <ann%d@example.com>", lane), []string{"503 try later"}}
		p.add(1000, m, kvqueue.Lane(fmt.Sprint("tenant-", lane)))
	}
	working, stop := context.WithCancel(b.Context())
	defer stop()
	var failed atomic.Int64
	_ = p.q.Work(working, n, 32, func(_ context.Context, j *kvqueue.Job[mail]) error {
		if j.Try == 1 && failed.Add(1) == 100_000 {
			stop()
		}
		return errors.New(j.Value.Errors[0])
	})
	p.pause()
	v := visit(b, n)
	for _, view := range []string{"tab=failing", "tab=waiting&page=1000", "tab=dead", "lane=tenant-7",
		"find=ann7@example.com", "find=nobody", "tab=failing&ask=cancel"} {
		b.Run(view, func(b *testing.B) {
			began, bounded := processorTime(), 0
			for b.Loop() {
				if v.open(mails+"&"+view).code != http.StatusOK {
					b.Fatal(v.text())
				}
				bounded += strings.Count(v.html, "are lower bounds")
			}
			b.ReportMetric(float64((processorTime()-began).Milliseconds())/float64(b.N), "cpu-ms/op")
			b.ReportMetric(float64(bounded)/float64(b.N), "bounded/op")
		})
	}
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
