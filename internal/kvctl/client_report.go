package kvctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp"
)

// statusTimeout is how long one address has before the next is asked too. A report takes two
// seconds while a node hangs.
const statusTimeout = 3 * time.Second

// statusReport is the report of a cluster, or why there is none.
type statusReport struct {
	kvhttp.ClusterReport
	err    error
	denied bool // asking again will not help
	from   int  // index of the address
	mixed  bool // the addresses belong to different clusters
}

// fetchStatus returns a report, with a problem added if the addresses belong to different clusters.
// No host may know of that: it sees only those that it talks to.
func (cl *client) fetchStatus(ctx context.Context) statusReport {
	found := cl.clusters(ctx)
	a := cl.fetchReport(ctx)
	a.mixed = len(found) > 1
	if !a.mixed {
		return a
	}
	if a.err != nil {
		a.err = errors.Join(a.err, found.refusal())
		return a
	}
	a.Problems = slices.Insert(a.Problems, 0, found.problem())
	a.Verdict = kvhttp.VerdictAct
	a.Healthy = false
	a.Settled = false
	a.Text = fmt.Sprintf("The addresses belong to %d clusters. This report is only of that at %s.",
		len(found), cl.addrs[a.from])
	return a
}

// fetchReport returns the first report of a node that finds a quorum, or else the one with the
// latest view. A node that is cut off would call a cluster dead that serves.
func (cl *client) fetchReport(ctx context.Context) statusReport {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all := len(cl.addrs)
	first := int(cl.lastGood.Load())
	answers := make(chan statusReport, all)
	var got []statusReport
	for asked := 0; len(got) < all; {
		i := (first + asked) % all
		if asked < all {
			asked++
			asking.Go(func() { answers <- cl.askForReport(ctx, i) })
		}
		select {
		case a := <-answers:
			if a.err == nil && (a.Quorum == nil || a.Quorum.Leader != "") {
				cl.lastGood.Store(int64(a.from))
				return a
			}
			got = append(got, a)
		case <-time.After(statusTimeout):
			best := bestReport(got)
			if asked == all && len(got) > 0 && best.err == nil {
				return best
			}
		}
	}
	return bestReport(got)
}

// askForReport asks the address with an index.
func (cl *client) askForReport(ctx context.Context, i int) statusReport {
	a := statusReport{from: i}
	addr := cl.addrs[i]
	err := cl.getReport(ctx, addr, &a.ClusterReport)
	a.denied = admin.KindOf(err) == admin.Denied
	if err == nil && a.Format != kvhttp.Format {
		a.denied = true
		err = fmt.Errorf("its report has format %d; install the kvctl of its release", a.Format)
	}
	if err != nil {
		a.err = fmt.Errorf("%s: %w", addr, err)
	}
	return a
}

// getReport is get with more time for a process that shows that it runs. A starved one may wait
// half a minute for a node that hangs.
func (cl *client) getReport(ctx context.Context, addr string, into *kvhttp.ClusterReport) error {
	var probe sync.WaitGroup
	defer probe.Wait()
	ctx, cancel := context.WithTimeout(ctx, getTimeout+cluster.MaxStretchedLease)
	defer cancel()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	silent := time.AfterFunc(getTimeout, func() { giveUp(context.DeadlineExceeded) })
	defer silent.Stop()
	probe.Go(func() {
		select {
		case <-time.After(statusTimeout):
			if cl.get(ctx, addr, "nodes", new([]string)) == nil {
				silent.Stop()
			}
		case <-ctx.Done():
		}
	})
	return cl.call(ctx, http.MethodGet, addr, "status", nil, into)
}

// bestReport returns the report with the latest view, or else all errors.
func bestReport(answers []statusReport) statusReport {
	best := statusReport{denied: true}
	found := false
	for _, a := range answers {
		if a.err == nil && (!found || a.View > best.View) {
			best = a
			found = true
		} else if !found {
			best.err = errors.Join(best.err, a.err)
			best.denied = best.denied && a.denied
		}
	}
	return best
}
