package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
)

var callKinds = []string{callSet, callSetOnce, callAdd, callAddOnce, callGet, callGetLin}

// request is a Call and what came of it.
type request struct {
	Call
	Result
	host    int
	began   time.Time
	took    time.Duration
	present bool // of a read: the key was acknowledged before it began
	waking  bool // it began within wakeTime after its host had hung
	// What was so at some moment of the request. A host that hangs counts as dead, one that got
	// SIGTERM only as down.
	hostDown, majorityDown, primaryDead, otherDead bool
}

// hostState is what the test has done to a host. It is up as soon as Open has returned.
type hostState struct {
	up, dead, primary bool
	woke              time.Time // from a hang
}

// wakeTime is how long a host that has hung may take to notice that its connections were closed.
const wakeTime = time.Second

// clients send requests to the hosts that are up.
type clients struct {
	f    *fleet
	stop context.CancelFunc
	wg   sync.WaitGroup
	// lacksMajority is called with mu held. By default all hosts vote.
	lacksMajority func([]hostState) bool

	mu       sync.Mutex
	rnd      *rand.Rand // nil until they begin
	hosts    []hostState
	sent     int
	starts   int // of hosts
	acked    []string
	waiting  map[*request]chan struct{}
	answered []*request
}

func newClients(f *fleet) *clients {
	return &clients{
		f: f, stop: func() {}, hosts: make([]hostState, len(f.procs)),
		waiting: map[*request]chan struct{}{}, lacksMajority: mostAreDown,
	}
}

func mostAreDown(hosts []hostState) bool {
	up := 0
	for _, h := range hosts {
		if h.up {
			up++
		}
	}
	return up <= len(hosts)/2
}

func (c *clients) begin(seed uint64) {
	ctx, stop := context.WithCancel(context.Background())
	c.rnd, c.stop = rand.New(rand.NewPCG(seed, 1)), stop
	c.wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(callEvery) {
			c.mu.Lock()
			if i := c.rnd.IntN(len(c.hosts)); c.hosts[i].up {
				c.send(i, callKinds[c.rnd.IntN(len(callKinds))])
			}
			c.mu.Unlock()
		}
	})
}

func (c *clients) end() {
	c.stop()
	c.wg.Wait()
}

// hostIsUp greets a host with a request of each kind, before it is ready.
func (c *clients) hostIsUp(i int, woke time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hosts[i] = hostState{up: true, woke: woke}
	c.starts++
	if c.rnd != nil {
		for _, kind := range callKinds {
			c.send(i, kind)
		}
	}
}

// burst sends many requests at once, and returns when one write of them is answered. Without it, a
// signal would hardly ever meet a write that is under way, or one that was just acknowledged.
func (c *clients) burst() {
	c.mu.Lock()
	var writes []<-chan struct{}
	for _, kind := range slices.Repeat(callKinds, 3) {
		for i, h := range c.hosts {
			if !h.up {
				continue
			}
			if done := c.send(i, kind); kind == callSet {
				writes = append(writes, done)
			}
		}
	}
	c.mu.Unlock()
	select {
	case <-writes[0]:
	case <-time.After(callEvery):
	}
}

func (c *clients) hostIsDown(i int, dead, primary bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hosts[i] = hostState{dead: dead, primary: primary}
	for r := range c.waiting {
		c.mark(r)
	}
}

// mark notes in a request how the hosts are now. The caller holds mu.
func (c *clients) mark(r *request) {
	for _, h := range c.hosts {
		r.primaryDead = r.primaryDead || h.dead && h.primary
		r.otherDead = r.otherDead || h.dead && !h.primary
	}
	r.hostDown = r.hostDown || !c.hosts[r.host].up
	r.majorityDown = r.majorityDown || c.lacksMajority(c.hosts)
}

// send begins a request. The caller holds mu.
func (c *clients) send(host int, kind string) <-chan struct{} {
	c.sent++
	r := &request{host: host, began: time.Now(), waking: time.Since(c.hosts[host].woke) < wakeTime}
	r.Call = Call{Kind: kind, Key: fmt.Sprint("key-", c.sent), ID: kv.NewRequestID()}
	switch kind {
	case callAdd:
		// A host that dies leaves its own counter in doubt. Those of the others stay exact.
		r.Key = fmt.Sprintf("count-n%d-%d", host+1, c.starts)
	case callAddOnce:
		r.Key = kind
	case callGet, callGetLin:
		if n := len(c.acked); n > 0 { // the latest writes are the easiest to lose
			r.Key, r.present = c.acked[n-1-c.rnd.IntN(min(n, 3))], true
		}
	}
	c.mark(r)
	done := make(chan struct{})
	c.waiting[r] = done
	c.wg.Go(func() {
		defer close(done)
		r.Result = c.f.procs[host].ask(r.Call)
		r.took = time.Since(r.began)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.waiting, r)
		c.answered = append(c.answered, r)
		if r.Err == "" && (kind == callSet || kind == callSetOnce) {
			c.acked = append(c.acked, r.Key)
		}
	})
	return done
}

// ask has a host make a call. Err is "silent" if the host does not answer.
func (p *proc) ask(c Call) Result {
	r := new(Result)
	if err := p.call("Call", c, r, 3*askPatience); err != nil {
		return Result{Err: "silent", Text: err.Error()}
	}
	return *r
}

// collect waits for the requests that are under way, and returns all since the last call.
func (c *clients) collect() []*request {
	c.mu.Lock()
	var waiting []chan struct{}
	for _, done := range c.waiting {
		waiting = append(waiting, done)
	}
	c.mu.Unlock()
	for _, done := range waiting {
		<-done
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	answered := c.answered
	c.answered = nil
	return answered
}
