package chaos

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/rpc"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	shop "github.com/hessonite/kv/examples/shop/store"
)

const (
	shoppers    = 32
	reporters   = 3
	customers   = 1000
	regulars    = 10        // they make a quarter of the transfers, so that runs conflict
	opening     = 1_000_000 // the first balance of an account; none runs out of money
	reportEvery = 500 * time.Millisecond
	// thinkTime is the longest pause of a client. Without pauses the hosts of a small machine
	// starve, and then they move no group.
	thinkTime = 300 * time.Millisecond
)

// shopClients use the shop from outside, each time through a host that they draw. So their notes
// outlast every kill.
type shopClients struct {
	t     testing.TB
	procs []*proc
	ended atomic.Bool
	wg    sync.WaitGroup

	mu        sync.Mutex
	transfers []transferNote
	reports   []reportNote
}

// transferNote is a transfer that was acknowledged.
type transferNote struct {
	Payment
	Paid
	period      // of the request that was answered
	resent bool // an earlier request may have made it
}

type reportNote struct {
	period
	tries int
}

func (p period) length() time.Duration { return p.to.Sub(p.from) }

func accountID(n int) string { return fmt.Sprint("c", n) }

func (c *shopClients) openAccounts() {
	var wg sync.WaitGroup
	for first := range shoppers {
		wg.Go(func() {
			for n := first; n < customers; n += shoppers {
				e := shop.Entry[shop.Customer]{ID: accountID(n)}
				e.Value.Email, e.Value.Balance = e.ID+"@example.com", opening
				err := c.procs[n%founders].call("AddCustomer", e, new(int), 2*shopTimeout)
				if err != nil {
					c.t.Errorf("add customer %s: %v", e.ID, err)
				}
			}
		})
	}
	wg.Wait()
}

func (c *shopClients) begin(seed uint64) {
	for client := range shoppers {
		rnd := rand.New(rand.NewPCG(seed, uint64(1+client)))
		c.wg.Go(func() {
			for n := 0; !c.ended.Load(); n++ {
				c.pay(rnd, fmt.Sprint(client, "-", n))
				time.Sleep(time.Duration(rnd.Int64N(int64(thinkTime))))
			}
		})
	}
	for client := range reporters {
		rnd := rand.New(rand.NewPCG(seed, uint64(1+shoppers+client)))
		c.wg.Go(func() {
			for ; !c.ended.Load(); time.Sleep(reportEvery) {
				c.report(rnd)
			}
		})
	}
}

// end waits until every request that has begun is answered.
func (c *shopClients) end() {
	c.ended.Store(true)
	c.wg.Wait()
}

// askShop sends a request to one host after another, until it succeeds. The test fails if a host
// answers with an error, or does not answer and lives. resent tells whether a request that has not
// succeeded may have arrived.
func askShop[T any](
	c *shopClients, rnd *rand.Rand, method string, arg any,
) (answer *T, took period, resent bool) {
	for !c.ended.Load() || !c.t.Failed() {
		p, began := c.procs[rnd.IntN(len(c.procs))], time.Now()
		answer = new(T)
		err := p.call(method, arg, answer, 2*shopTimeout)
		took = period{began, time.Now()}
		var refusal rpc.ServerError
		switch {
		case err == nil:
			return answer, took, resent
		case err.Error() == errDown.Error(): // it has not taken the request
			time.Sleep(time.Millisecond)
			continue
		case errors.As(err, &refusal), took.length() > shopTimeout:
			c.t.Errorf("%s: %s %v through %s has failed after %v: %v",
				began.Format(timeOfDay), method, arg, p.id(), took.length(), err)
		}
		resent = true
		time.Sleep(callEvery)
	}
	return nil, took, resent
}

func (c *shopClients) pay(rnd *rand.Rand, id string) {
	among := customers
	if rnd.IntN(4) == 0 {
		among = regulars
	}
	from := rnd.IntN(among)
	to := (from + 1 + rnd.IntN(among-1)) % among
	p := Payment{ID: id, Value: shop.Transfer{
		From: accountID(from), To: accountID(to), Amount: 1 + rnd.Int64N(100),
	}}
	paid, took, resent := askShop[Paid](c, rnd, "Pay", p)
	if paid == nil {
		return
	}
	if paid.Exists && !resent {
		c.t.Errorf("transfer %s was sent once, and has run again after it had happened", id)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.transfers = append(c.transfers, transferNote{p, *paid, took, resent})
}

// report takes a report, and verifies its total.
func (c *shopClients) report(rnd *rand.Rand) {
	r, took, _ := askShop[shop.Report](c, rnd, "Balances", 0)
	if r == nil {
		return
	}
	if len(r.Balances) != customers || r.Total != customers*opening {
		c.t.Errorf("%s: a report has %d accounts, and its total is off by %d",
			took.from.Format(timeOfDay), len(r.Balances), r.Total-customers*opening)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reports = append(c.reports, reportNote{took, r.Tries})
}
