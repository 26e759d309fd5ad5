//go:build heavy && unix

package sqlcmd

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
)

// BenchmarkUpdate changes 5,000 of 300,000 records on disk, in a table with a unique and a plain
// index. It reports the CPU seconds of the command and the store together. "by-id" reads only those
// records, and "by-field" the whole table.
func BenchmarkUpdate(b *testing.B) {
	type user struct {
		Team, ID    int
		Email, Plan string
		Cents       int64
		Joined      time.Time
		Tags        []string
	}
	K := kvtable.K
	n, err := kv.Open(b.Context(), kv.Options{Dir: b.TempDir()})
	testkit.Must(b, err)
	b.Cleanup(func() { testkit.Must(b, n.Close()) })
	r := newRig(b, n)
	users := kvtable.New("users", func(u user) kvtable.Key { return K(u.Team, u.ID) })
	users.Unique("email", func(u user) kvtable.Key { return K(u.Email) })
	users.Index("cents", func(u user) kvtable.Key { return K(u.Cents) })
	r.prepare(users)
	for team := range 60 {
		members := make([]user, 5000)
		for i := range members {
			members[i] = user{team, i, fmt.Sprintf("user%d@team%d.example", i, team), "monthly",
				int64(i), time.Unix(1_800_000_000, 0).UTC(), []string{"newsletter", "beta"}}
		}
		put(r, users, members...)
	}
	for _, c := range [][2]string{{"by-id", "_id1"}, {"by-field", "team"}} {
		b.Run(c[0], func(b *testing.B) {
			began := cpuSeconds(b)
			for b.Loop() {
				r.sql("UPDATE users SET cents = cents + 1 WHERE "+c[1]+" = 7", 0, "Updated: 5000")
			}
			b.ReportMetric((cpuSeconds(b)-began)/float64(b.N), "cpu-s/op")
		})
	}
}

func cpuSeconds(b *testing.B) float64 {
	var usage syscall.Rusage
	testkit.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}
