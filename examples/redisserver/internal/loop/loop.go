package loop

import (
	"errors"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// poller reports which connections are readable, level-triggered. Only wait blocks.
type poller interface {
	add(fd int) error
	remove(fd int) error
	// wait returns the readable ones. With block it waits for one, or for wake. The slice is valid
	// until the next call.
	wait(block bool) ([]int32, error)
	wake()
	close() error
}

// Loop serves many clients from one goroutine, by the pattern Leader/Followers (Schmidt, O'Ryan,
// Kircher, Pyarali and Buschmann, 2000). The leader waits until clients have sent something, and
// runs their commands itself, one client's turn after the other. So a command that is answered at
// once, as nearly all are in memory, costs no goroutine switch and wakes no thread.
//
// A turn that is about to wait first makes another goroutine the leader. If it waits without
// notice, the guard replaces the leader: the notice only saves time. When writes have to wait for
// replicas, clients move out: for some turns each has its own goroutine, which waits most cheaply.
type Loop struct {
	poll     poller
	log      func(error)
	stopping chan struct{}
	leaders  sync.WaitGroup
	guards   sync.WaitGroup
	watch    chan struct{} // wakes the guard

	writes, turns caution // decide when a client moves out
	spins         int     // polls before the thread sleeps; only the leader uses it

	mu      sync.Mutex // not held while anything waits
	term    uint64     // of the leader; a goroutine with an older term no longer leads
	turn    uint64     // number of the last turn
	running bool       // the leader is in a turn
	guarded bool       // the guard is awake
	stopped bool
	sockets []*Socket // by their descriptors
	ready   []*Socket // have sent something, and their turn has not come
}

const (
	maxSpins   = 100                   // polls, of about 0.12 µs each
	spinFor    = 50 * time.Microsecond // after a shorter sleep, spinning is cheaper
	slowWrite  = 50 * time.Microsecond // a longer write has waited for something,
	slowWrites = 3                     // if that happens so many times in a row
	guardEvery = 5 * time.Millisecond
	guardIdle  = 100 // checks without a turn until the guard sleeps
)

// Start starts a loop, which calls log if it cannot go on. On a system without a poller it returns
// errors.ErrUnsupported.
func Start(log func(error)) (*Loop, error) {
	p, err := newPoller()
	if err != nil {
		return nil, err
	}
	return newLoop(p, log), nil
}

func newLoop(p poller, log func(error)) *Loop {
	l := &Loop{poll: p, log: log, stopping: make(chan struct{}), watch: make(chan struct{}, 1)}
	l.leaders.Go(func() { l.lead(0) })
	l.guards.Go(l.guard)
	return l
}

// Add serves a client from now on. The loop calls turn whenever the client has sent something, and
// end once: when turn returns false, or the loop drops the client. end must close the socket. If
// Add fails, the loop calls neither.
func (l *Loop) Add(s *Socket, turn func() bool, end func()) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return net.ErrClosed
	}
	if s.fd >= len(l.sockets) {
		l.sockets = append(l.sockets, make([]*Socket, s.fd+1-len(l.sockets))...)
	}
	if err := l.poll.add(s.fd); err != nil {
		return err
	}
	s.loop, s.home, s.turn, s.end = l, true, turn, end
	l.sockets[s.fd] = s
	return nil
}

// lead serves clients until another leads.
func (l *Loop) lead(term uint64) {
	for s := l.next(term, nil); s != nil; {
		s.term, s.leads = term, true
		if l.turns.wary() {
			s.moveOut(&l.turns)
		}
		open := s.turn()
		for ; open && s.away > 0; s.away-- {
			open = s.turn()
		}
		if !open {
			l.end(s)
			s = nil
		}
		s = l.next(term, s)
	}
}

// next takes back the client of the last turn, and returns the client of the next one. It returns
// nil if the caller no longer leads.
func (l *Loop) next(term uint64, last *Socket) *Socket {
	if last != nil && !l.takeBack(last) {
		l.end(last)
	}
	for {
		l.mu.Lock()
		if l.term != term {
			l.mu.Unlock()
			return nil
		}
		if last != nil {
			l.turns.saw(false, 1)
			last = nil
		}
		if s := l.popLocked(); s != nil {
			l.mu.Unlock()
			return s
		}
		l.running = false
		stopped := l.stopped
		l.mu.Unlock()
		if stopped {
			l.endAll()
			return nil
		}
		fds, err := l.wait()
		if err != nil {
			l.log(err)
			l.Stop()
		}
		l.mark(fds)
	}
}

// popLocked begins the turn of a client that has sent something, if there is one.
func (l *Loop) popLocked() *Socket {
	if len(l.ready) == 0 || l.stopped {
		return nil
	}
	n := len(l.ready) - 1
	s := l.ready[n]
	l.ready[n] = nil
	l.ready = l.ready[:n]
	s.home = false
	s.turns++
	l.turn++
	l.running = true
	if !l.guarded {
		l.guarded = true
		l.watch <- struct{}{} // never blocks: the guard has taken the last signal
	}
	return s
}

// takeBack polls a client again after its turn. It returns false if the loop cannot serve it.
func (l *Loop) takeBack(s *Socket) bool {
	s.unblock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped || s.muted && l.poll.add(s.fd) != nil {
		return false
	}
	s.home, s.muted = true, false
	return true
}

// mark queues the readable clients. It stops polling one that is in a turn, until that turn ends.
func (l *Loop) mark(fds []int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ready = l.ready[:0]
	for _, fd := range fds {
		switch s := l.sockets[fd]; {
		case s == nil:
		case s.home:
			l.ready = append(l.ready, s)
		default:
			s.muted = l.poll.remove(s.fd) == nil
		}
	}
}

// wait returns when a client has sent something. Under load it spins: the next request arrives
// sooner than a thread can sleep and wake, and the client would pay for the wake-up.
func (l *Loop) wait() ([]int32, error) {
	for range l.spins {
		if fds, err := l.poll.wait(false); len(fds) > 0 || err != nil {
			return fds, err
		}
	}
	l.spins = 0
	// The scheduler notices late that the thread sleeps. Goroutines queued on it would wait.
	runtime.Gosched()
	began := time.Now()
	fds, err := l.poll.wait(true)
	if time.Since(began) < spinFor && runtime.GOMAXPROCS(0) > 1 {
		l.spins = maxSpins
	}
	return fds, err
}

// guard replaces a leader that waits in a turn. It sleeps while there are no turns.
func (l *Loop) guard() {
	tick := time.NewTicker(guardEvery)
	defer tick.Stop()
	for {
		tick.Stop()
		select {
		case <-l.watch:
		case <-l.stopping:
			return
		}
		tick.Reset(guardEvery)
		for seen, idle := uint64(0), 0; idle < guardIdle; {
			select {
			case <-tick.C:
			case <-l.stopping:
				return
			}
			seen, idle = l.look(seen, idle)
		}
	}
}

// look is one check by the guard. It takes and returns the last turn that the guard has seen, and
// the number of checks in a row that found the loop idle.
func (l *Loop) look(seen uint64, idle int) (uint64, int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.turn != seen:
		return l.turn, 0
	case l.running:
		l.turns.saw(true, 1)
		l.passLocked()
		return seen, 0
	}
	if idle++; idle == guardIdle {
		l.guarded = false
	}
	return seen, idle
}

// passLocked makes another goroutine the leader.
func (l *Loop) passLocked() {
	l.term++
	l.running = false
	term := l.term
	l.leaders.Go(func() { l.lead(term) })
}

// end drops a client. The caller must own its turn.
func (l *Loop) end(s *Socket) {
	l.mu.Lock()
	l.sockets[s.fd] = nil
	if !s.muted {
		_ = l.poll.remove(s.fd)
	}
	l.mu.Unlock()
	s.end()
}

// endAll drops the clients that are not in a turn.
func (l *Loop) endAll() {
	l.mu.Lock()
	all := slices.DeleteFunc(slices.Clone(l.sockets), func(s *Socket) bool {
		return s == nil || !s.home
	})
	for _, s := range all {
		s.home = false
	}
	l.mu.Unlock()
	for _, s := range all {
		l.end(s)
	}
}

// EndIdle drops the clients that have sent nothing since the last call, and await no reply.
func (l *Loop) EndIdle() {
	var idle []*Socket
	l.mu.Lock()
	for _, s := range l.sockets {
		switch {
		case s == nil || !s.home || slices.Contains(l.ready, s):
		case s.turns != s.turnsSeen:
			s.turnsSeen = s.turns
		case !hasMore(s.fd):
			s.home = false
			idle = append(idle, s)
		}
	}
	l.mu.Unlock()
	for _, s := range idle {
		l.end(s)
	}
}

// Stop makes the loop drop each client when its turn is over.
func (l *Loop) Stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stopped {
		l.stopped = true
		close(l.stopping)
		l.poll.wake()
	}
}

// Close stops the loop, and waits until all clients are gone.
func (l *Loop) Close() error {
	l.Stop()
	l.leaders.Wait()
	l.guards.Wait()
	return l.poll.close()
}

// caution decides when clients move out. It takes several slow operations in a row, because one may
// be the fault of the scheduler. Then the next 16 clients move out for 16 turns. The turns double
// each time that an operation is slow again. Any goroutine may use it.
type caution struct{ inRow, left, turns atomic.Int32 }

const minCaution, maxCaution = 16, 1024

// wary reports whether the calling client should move out.
func (k *caution) wary() bool { return k.left.Load() > 0 && k.left.Add(-1) >= 0 }

// stay returns for how many turns a client moves out.
func (k *caution) stay() int { return int(k.turns.Load()) }

// saw records whether an operation in the loop was slow. enough slow ones in a row start the moves.
func (k *caution) saw(slow bool, enough int32) {
	n := k.turns.Load()
	switch {
	case !slow:
		if n != 0 || k.inRow.Load() != 0 {
			k.turns.Store(0)
			k.inRow.Store(0)
		}
	case k.inRow.Add(1) >= enough || n != 0:
		k.turns.Store(min(max(2*n, minCaution), maxCaution))
		k.left.Store(minCaution)
	}
}

// ErrNotYet says that nothing has come, or that nothing more can be sent at the moment.
var ErrNotYet = errors.New("not yet")
