package receiver

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/transport"
)

// pulse watches a stream while no whole frame arrives. A large frame on a slow link can take longer
// than every timeout, although its sender is alive. The watch costs next to nothing while frames
// arrive, because each of them postpones its timer.
type pulse struct {
	count transport.ArrivalCounter // nil: the stream cannot tell, so only whole frames count
	every time.Duration            // how often to look while no frame arrives
	limit func() time.Duration     // of silence; nil: none
	// look is called whenever no frame has arrived for the duration every. bytes is how much of a
	// frame has arrived since the last frame or call. silent is set when nothing has arrived for
	// the duration limit.
	look func(bytes int64, silent bool)
	// busy is set while a frame waits for this node itself. Then what arrives behind the frame is
	// no progress, and the peer does not count as silent.
	busy atomic.Bool

	mu    sync.Mutex
	timer *time.Timer    // nil: stopped
	seen  int64          // bytes that had arrived at the last look
	since time.Time      // last sign of life
	looks sync.WaitGroup // calls of look under way
}

func newPulse(
	s transport.Stream, every time.Duration, limit func() time.Duration,
	look func(bytes int64, silent bool),
) *pulse {
	p := &pulse{every: every, limit: limit, look: look, since: time.Now()}
	p.count, _ = s.(transport.ArrivalCounter)
	p.seen = p.arrived()
	p.mu.Lock() // the timer may fire before it is assigned
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(every, p.fire)
	return p
}

func (p *pulse) arrived() int64 {
	if p.count == nil {
		return 0
	}
	return p.count.Arrived()
}

// frame records that a whole frame has arrived.
func (p *pulse) frame() {
	seen := p.arrived()
	p.busy.Store(false)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.timer != nil {
		p.seen, p.since = seen, time.Now()
		p.timer.Reset(p.every)
	}
}

func (p *pulse) fire() {
	seen, limit := p.arrived(), time.Duration(0)
	if p.limit != nil {
		limit = p.limit()
	}
	p.mu.Lock()
	if p.timer == nil {
		p.mu.Unlock()
		return
	}
	busy, bytes := p.busy.Load(), max(seen-p.seen, 0)
	p.seen += bytes
	if busy {
		bytes = 0
	}
	if bytes > 0 || busy {
		p.since = time.Now()
	}
	left, silent := p.every, false
	if limit > 0 {
		left = limit - time.Since(p.since)
		silent = left <= 0
	}
	left = min(left, p.every)
	if !silent {
		p.timer.Reset(left)
	}
	p.looks.Add(1)
	p.mu.Unlock()
	defer p.looks.Done()
	p.look(bytes, silent)
}

// stop ends the watch. When it returns, look does not run and is not called again.
func (p *pulse) stop() {
	p.mu.Lock()
	p.timer.Stop()
	p.timer = nil
	p.mu.Unlock()
	p.looks.Wait()
}
