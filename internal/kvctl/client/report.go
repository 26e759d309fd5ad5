package client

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

// Report is the report of a cluster, or why there is none.
type Report struct {
	kvhttp.ClusterReport
	Err    error
	Denied bool // asking again will not help
	from   int  // index of the address
	Mixed  bool // the addresses belong to different clusters
}

// FetchStatus returns a report, with a problem added if the addresses belong to different clusters.
// No host may know of that: it sees only those that it talks to.
func (cl *Client) FetchStatus(ctx context.Context) Report {
	found := cl.clusters(ctx)
	a := cl.FetchReport(ctx)
	a.Mixed = len(found) > 1
	if !a.Mixed {
		return a
	}
	if a.Err != nil {
		a.Err = errors.Join(a.Err, found.refusal())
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

// FetchReport returns the first report of a node that finds a quorum, or else the one with the
// latest view. A node that is cut off would call a cluster dead that serves.
func (cl *Client) FetchReport(ctx context.Context) Report {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all := len(cl.addrs)
	first := int(cl.lastGood.Load())
	answers := make(chan Report, all)
	var got []Report
	for asked := 0; len(got) < all; {
		i := (first + asked) % all
		if asked < all {
			asked++
			asking.Go(func() { answers <- cl.askForReport(ctx, i) })
		}
		select {
		case a := <-answers:
			if a.Err == nil && (a.Quorum == nil || a.Quorum.Leader != "") {
				cl.lastGood.Store(int64(a.from))
				return a
			}
			got = append(got, a)
		case <-time.After(statusTimeout):
			best := bestReport(got)
			if asked == all && len(got) > 0 && best.Err == nil {
				return best
			}
		}
	}
	return bestReport(got)
}

// askForReport asks the address with an index.
func (cl *Client) askForReport(ctx context.Context, i int) Report {
	a := Report{from: i}
	addr := cl.addrs[i]
	err := cl.getReport(ctx, addr, &a.ClusterReport)
	a.Denied = admin.KindOf(err) == admin.Denied
	if err == nil && a.Format != kvhttp.Format {
		a.Denied = true
		err = fmt.Errorf("its report has format %d; install the kvctl of its release", a.Format)
	}
	if err != nil {
		a.Err = fmt.Errorf("%s: %w", addr, err)
	}
	return a
}

// getReport is Get with more time for a process that shows that it runs. A starved one may wait
// half a minute for a node that hangs.
func (cl *Client) getReport(ctx context.Context, addr string, into *kvhttp.ClusterReport) error {
	var probe sync.WaitGroup
	defer probe.Wait()
	ctx, cancel := context.WithTimeout(ctx, GetTimeout+cluster.MaxStretchedLease)
	defer cancel()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	silent := time.AfterFunc(GetTimeout, func() { giveUp(context.DeadlineExceeded) })
	defer silent.Stop()
	probe.Go(func() {
		select {
		case <-time.After(statusTimeout):
			if cl.Get(ctx, addr, "nodes", new([]string)) == nil {
				silent.Stop()
			}
		case <-ctx.Done():
		}
	})
	return cl.call(ctx, http.MethodGet, addr, "status", nil, into)
}

// bestReport returns the report with the latest view, or else all errors.
func bestReport(answers []Report) Report {
	best := Report{Denied: true}
	found := false
	for _, a := range answers {
		if a.Err == nil && (!found || a.View > best.View) {
			best = a
			found = true
		} else if !found {
			best.Err = errors.Join(best.Err, a.Err)
			best.Denied = best.Denied && a.Denied
		}
	}
	return best
}
