package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// checkClocks names the hosts whose wall clocks differ from the cluster's time.
func (c *reportBuilder) checkClocks() {
	if c.checkDispute() {
		return
	}
	offsets := map[cluster.NodeID]time.Duration{}
	for _, a := range c.Answers {
		for id, offset := range a.WrongClocks {
			offsets[cluster.NodeID(id)] = offset
		}
	}
	for id, a := range c.Answers { // what a host says itself is more recent
		if a.Err == nil {
			offsets[cluster.NodeID(id.Host())] = a.ClockOffset
		}
	}
	for _, host := range slices.Sorted(maps.Keys(offsets)) {
		offset, way := offsets[host], "ahead of"
		if offset < 0 {
			way = "behind"
		}
		if offset.Abs() >= clustertime.WrongFrom {
			c.problem(report.VerdictWatch, "wrong_clock", host).
				says("The clock of %s is %s %s the cluster's time. The store does not go by it, "+
					"but your own code and TLS do.",
					host, words.Duration(offset.Abs().Seconds()), way).
				advises("Check the time service (NTP) of that machine. It needs no restart:").
				run("status")
		}
	}
}

// checkDispute reports whether the voters' clocks disagree while no majority decides. It cannot
// tell which clock is right, so it names the earliest and the latest.
func (c *reportBuilder) checkDispute() bool {
	ids := c.nodes(func(id cluster.NodeID) bool { return c.Answers[id].ClockDispute > 0 })
	if len(ids) == 0 {
		return false
	}
	slices.SortStableFunc(ids, func(a, b cluster.NodeID) int {
		return cmp.Compare(c.Answers[a].ClockOffset, c.Answers[b].ClockOffset)
	})
	first, last := ids[0], ids[len(ids)-1]
	p := c.problem(report.VerdictAct, "clocks_disagree", hostsOf(ids)...).
		says("The clocks of the voters differ by %s, and no majority decides.",
			words.Duration(c.Answers[first].ClockDispute.Seconds()))
	if first.Host() != last.Host() {
		p.Text += fmt.Sprintf(" That of %s is the earliest, and that of %s the latest.",
			first.Host(), last.Host())
	}
	if c.Answers[first].ClockDispute > clustertime.MaxDoubt {
		p.Text += " So the time is unknown: nothing expires, and locks, jobs, the archive and " +
			"writes with an expiry wait. Other requests go on."
	} else {
		p.Text += " Entries and locks expire late by that much, and jobs begin late."
	}
	p.advises("Correct the wrong clock, or start the voter that is down:").run("status")
	return true
}
