package chaos

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"
)

// phase is the time from one rest of the cluster to the next.
type phase struct {
	name          string
	hosts         int // that take a share in the end
	before, after survey
	copied        int64
}

// period is a time with both its ends.
type period struct{ from, to time.Time }

func (a ack) during(p period) bool {
	return a.Began <= p.to.UnixNano() && a.Began+int64(a.Took) >= p.from.UnixNano()
}

func (c Client) acks(t testing.TB) []ack {
	b, err := os.ReadFile(c.acksFile())
	must(t, err)
	acks := make([]ack, len(b)/binary.Size(ack{}))
	_, err = binary.Decode(b, binary.LittleEndian, acks)
	must(t, err)
	return acks
}

var syncLine = regexp.MustCompile(`(?:in step|caught up) with the primary.* bytes=(\d+)`)

// copied returns the bytes of all syncs that were completed so far. It goes by the logs, which
// outlast nodes and processes.
func (s *growingSite) copied() (sum int64) {
	for _, p := range s.procs {
		log, _ := os.ReadFile(filepath.Join(p.arg.Dir, "log")) // none before the first start
		for _, match := range syncLine.FindAllSubmatch(log, -1) {
			bytes, err := strconv.ParseInt(string(match[1]), 10, 64)
			must(s.t, err)
			sum += bytes
		}
	}
	return sum
}

// shares returns what each of the first hosts leads and holds, in percent of an even share.
func (s survey) shares(hosts int) (led, held []int) {
	var total int64
	leads, holds := map[string]int64{}, map[string]int64{}
	for _, g := range s.view.Groups {
		for shard := range g.Slots.Shards() {
			total += s.sizes[shard]
			leads[g.Primary.Node.Host()] += s.sizes[shard]
			for _, m := range g.Members {
				holds[m.Node.Host()] += s.sizes[shard]
			}
		}
	}
	for i := range hosts {
		id := fmt.Sprint("n", i+1)
		led = append(led, int(100*leads[id]*int64(hosts)/total))
		held = append(held, int(100*holds[id]*int64(hosts)/total/founders))
	}
	return led, held
}

// minimum returns the bytes of the shards that hosts hold after the phase, and did not hold before.
// No way to this placement copies less.
func (p phase) minimum() (sum int64) {
	for _, g := range p.after.view.Groups {
		for _, old := range p.before.view.Groups {
			gained := map[string]bool{}
			for _, m := range g.Members {
				gained[m.Node.Host()] = true
			}
			for _, m := range old.Members {
				delete(gained, m.Node.Host())
			}
			for shard := range g.Slots.Intersect(old.Slots).Shards() {
				sum += int64(len(gained)) * p.after.sizes[shard]
			}
		}
	}
	return sum
}

func (p phase) report(t testing.TB, acks []ack) {
	var leaving, others []time.Duration
	for _, a := range acks {
		switch {
		case !a.during(period{p.before.at, p.after.at}):
		case a.Leaving:
			leaving = append(leaving, a.Took)
		default:
			others = append(others, a.Took)
		}
	}
	led, held := p.after.shares(p.hosts)
	t.Logf("%s: %.1f s, then %d groups\n"+
		"percent of an even share: led %v, held %v\n"+
		"copied %.2f MB; the minimum for this placement is %.2f MB\n"+
		"writes to shards that leave: %s\n"+
		"other writes: %s",
		p.name, p.after.at.Sub(p.before.at).Seconds(), len(p.after.view.Groups), led, held,
		float64(p.copied)/1e6, float64(p.minimum())/1e6, latencies(leaving), latencies(others))
}

func latencies(times []time.Duration) string {
	n := len(times)
	if n == 0 {
		return "none"
	}
	slices.Sort(times)
	ms := func(i int) float64 { return 1000 * times[i].Seconds() }
	return fmt.Sprintf("%d, median %.1f ms, p99 %.1f ms, p99.9 %.1f ms, longest %.1f ms",
		n, ms(n/2), ms(n*99/100), ms(n*999/1000), ms(n-1))
}
