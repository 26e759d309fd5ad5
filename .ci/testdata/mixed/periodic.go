// Releases add and remove schedules of Periodic while hosts of the last release run beside them.
// The variable PERIODIC names the schedules of a host. Each run adds one to ran/NAME/PERIOD/END.

package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
)

func init() {
	story("periodic", removeSchedule)
	addParts = addSchedules
	for name, do := range map[string]func(context.Context, *kv.Node, string) error{
		"goes-on": goesOn, "has-ended": hasEnded, "each-once": eachOnce,
	} {
		orders[name] = func(ctx context.Context, h *kvhost.Host, arg string) (any, error) {
			return nil, do(ctx, h.Node(), arg)
		}
	}
}

func removeSchedule(s *site) {
	s.env = []string{"PERIODIC=kept removed"}
	s.found(old, old, old)
	s.do("a", "goes-on kept", "goes-on removed")
	s.replace("a", today)
	s.replace("b", today)
	s.replace("a", old)
	s.do("a", "goes-on kept", "goes-on removed")

	// The consumers of the last release run a new schedule, and hold it after a rollback.
	s.env = []string{"PERIODIC=kept removed added"}
	s.replace("b", today)
	s.do("a", "goes-on added")
	s.env = []string{"PERIODIC=kept removed"}
	s.replace("b", old)
	s.do("a", "has-ended added", "each-once added")

	// The last release does not vouch for its schedules, so none of them stops below today's level.
	s.env = []string{"PERIODIC=kept"}
	s.replace("b", today)
	s.do("a", "goes-on removed")
	s.replace("a", today)
	s.replace("c", today)
	s.do("a", "goes-on removed")

	s.raise()
	s.do("a", "has-ended removed", "each-once kept", "each-once removed")
}

const billEvery = time.Second

var bills = kvqueue.New[string]("bills", kvqueue.Options{Lease: 3 * time.Second})

func addSchedules(o *kvhost.Options) {
	names := strings.Fields(os.Getenv("PERIODIC"))
	if len(names) == 0 {
		return
	}
	o.Parts = append(o.Parts, kvqueue.Worker(bills, 2, bill))
	for _, name := range names {
		o.Parts = append(o.Parts, kvqueue.Periodic(bills, name, kvqueue.Schedule{Every: billEvery}, name))
	}
}

func bill(ctx context.Context, n *kv.Node, j *job) error {
	return n.Transact(ctx, func(tx *kv.Tx) error {
		err := j.Done(tx)
		tx.Add(fmt.Appendf(nil, "ran/%s/%d/%d", j.Value, j.Period.UnixMilli(), tx.Now().UnixMilli()), 1)
		return err
	})
}

func runsOf(ctx context.Context, n *kv.Node, name string) (int, error) {
	return n.Count(ctx, []byte("ran/"+name+"/"))
}

// goesOn waits for three more runs of a schedule.
func goesOn(ctx context.Context, n *kv.Node, name string) error {
	first, err := runsOf(ctx, n, name)
	if err != nil {
		return err
	}
	return awaitKeys(ctx, n, "ran/"+name+"/", first+3)
}

// hasEnded waits until a schedule has no next run. It must then get none while "kept" goes on.
func hasEnded(ctx context.Context, n *kv.Node, name string) error {
	err := await(ctx, n, func() (string, error) {
		for p, err := range bills.Schedules(n.Reader(ctx)) {
			if err != nil || (p.Name == name && p.JobID != "") {
				return "the end of the schedule " + name, err
			}
		}
		return "", nil
	})
	if err != nil {
		return err
	}
	before, err := runsOf(ctx, n, name)
	if err != nil {
		return err
	}
	err = goesOn(ctx, n, "kept")
	if err != nil {
		return err
	}
	after, err := runsOf(ctx, n, name)
	if err == nil && after != before {
		return fmt.Errorf("the schedule %s has had %d more runs", name, after-before)
	}
	return err
}

// eachOnce checks that no period has run twice, and that none is left out unless the run before it
// was still going.
func eachOnce(ctx context.Context, n *kv.Node, name string) error {
	var lastPeriod, lastEnd int64
	for it, err := range n.Reader(ctx).Scan([]byte("ran/" + name + "/")) {
		if err != nil {
			return err
		}
		var period, end int64
		_, err = fmt.Sscanf(string(it.Key), "ran/"+name+"/%d/%d", &period, &end)
		if err != nil {
			return err
		}
		if string(it.Value) != "1" || period == lastPeriod {
			return fmt.Errorf("the period of %s has run twice", it.Key)
		}
		if lastPeriod != 0 && period > max(lastPeriod, lastEnd)+billEvery.Milliseconds() {
			return fmt.Errorf("a period is left out between %d and %s", lastEnd, it.Key)
		}
		lastPeriod, lastEnd = period, end
	}
	return nil
}
