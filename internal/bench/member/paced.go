package member

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// rest follows each call of a paced client, so that the processors stay nearly idle.
	rest = 10 * time.Millisecond
	// Stall is the time without an answer from which on clients count as standing still.
	Stall = 100 * time.Millisecond
	// probeEvery is the time between two probes while the clients stand still.
	probeEvery = 50 * time.Millisecond
)

// Call is one call of a paced order. Its times count from the start of the order.
type Call struct {
	Began, Ended time.Duration
	Failed       bool
	// Probe means that no client made the call. It only shows whether the store answers again.
	Probe bool
}

// pacing is a paced order under way.
type pacing struct {
	order    Order
	began    time.Time
	answered atomic.Int64 // when a client last had a success, since began

	mu     sync.Mutex
	report Report
}

// paced runs a light load, and reports each call that ends in time.
//
// While the clients stand still, it adds probes. Some stores lose the writes that are under way
// when the leader changes. Without probes, the pause would be as long as the deadline of a call.
func (s *service) paced(o Order) Report {
	var all sync.WaitGroup
	p := &pacing{order: o, began: time.Now()}
	ctx, stop := context.WithCancel(context.Background())
	defer time.AfterFunc(o.Lasting, stop).Stop()
	for i := range o.Clients {
		all.Go(func() {
			for c := s.newClient(i, o.Do); ctx.Err() == nil; time.Sleep(rest) {
				p.call(ctx, c, false)
			}
		})
	}
	for i := o.Clients; ctx.Err() == nil; i++ {
		if o.Probes && time.Since(p.began)-time.Duration(p.answered.Load()) > Stall {
			all.Go(func() { p.call(ctx, s.newClient(i, o.Do), true) })
		}
		time.Sleep(probeEvery)
	}
	all.Wait()
	p.report.Took = o.Lasting
	return p.report
}

func (p *pacing) call(ctx context.Context, c *client, probe bool) {
	limited, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	began := time.Since(p.began)
	err := c.call(limited, p.order, c.rnd.IntN(p.order.Keys))
	ended := time.Since(p.began)
	if ended >= p.order.Lasting {
		return
	}
	if err == nil && !probe {
		p.answered.Store(int64(ended))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.report.Each = append(p.report.Each, Call{began, ended, err != nil, probe})
	if err != nil {
		p.report.Error = err.Error()
	}
}
