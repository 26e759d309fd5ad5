package clustertime

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/wait"
)

const (
	askEvery = time.Second
	// A host that lacks the time asks again after minRetry, and doubles that pause each time.
	minRetry = 20 * time.Millisecond
	// disputedEvery is short, because requests wait until a further voter decides.
	disputedEvery = 250 * time.Millisecond
)

// Env is how a clock reaches the voters.
type Env struct {
	// Voters returns the IDs of the other voters, and whether this host is one too.
	Voters func() (others []string, votes bool)
	// Ask returns what a voter's Clock.Answer has returned. It must have a time-out of its own, and
	// call sending just before the question leaves, so that a dial does not count as a delay.
	Ask func(ctx context.Context, voter string, question []byte, sending func()) ([]byte, error)
	// AskWatched, if set, asks the one voter to which this host has a stream anyway.
	AskWatched func(ctx context.Context, question []byte, sending func()) ([]byte, error)
	// Keep, if set, stores a Unix time in ns for Recall, and reports whether it could. It must not
	// wait for a disk.
	Keep   func(unixNano int64) bool
	Logger hclog.Logger
}

// Run keeps the clock up to date until ctx ends.
func (c *Clock) Run(ctx context.Context, env Env) {
	defer c.publish(func(s *state) { s.ended = true })
	a := asker{Clock: c, env: env, turn: rand.IntN(1 << 16)}
	var told Status
	for retry := time.Duration(0); ctx.Err() == nil; {
		a.round(ctx)
		a.keep()
		told = c.logChange(env.Logger, told)
		pause := askEvery
		if s := c.state.Load(); s.heard != s.tried {
			retry = wait.Double(retry, minRetry, askEvery)
			_ = wait.Sleep(ctx, minRetry) // however many callers wait
			pause = retry - minRetry
		} else {
			retry = 0
			if s.source == disputed {
				pause = disputedEvery
			}
		}
		if s := c.state.Load(); c.read().continues(s.tried) { // or else the wall clock has jumped
			_ = wait.SleepOrWake(ctx, pause, c.wake)
		} else {
			_ = wait.Sleep(ctx, time.Millisecond)
		}
	}
}

// publish changes the state. Only the goroutine of Run calls it.
func (c *Clock) publish(change func(*state)) {
	s := *c.state.Load()
	change(&s)
	c.state.Store(&s)
	c.changed.Notify()
}

// believe publishes the outcome of a round that has helped.
func (c *Clock) believe(b belief, p poll, began reading) {
	c.publish(func(s *state) {
		mono := c.read().mono
		if s.source == agreed { // up to now
			s.floor = mono + s.middle()
		}
		if b.source == agreed {
			s.floor = mono + b.middle()
		} else {
			s.floor = max(s.floor, p.floor)
		}
		s.belief = b
		s.heard = began
		s.tried = began
	})
}

// asker is the goroutine of Run.
type asker struct {
	*Clock
	env  Env
	turn int           // which voter a host without a vote asks
	kept time.Duration // what Env.Keep has stored last
}

func (a *asker) round(ctx context.Context) {
	select {
	case <-a.wake: // this round serves those callers
	default:
	}
	others, votes := a.env.Voters()
	began := a.read()
	defer a.publish(func(s *state) { s.tried = began })
	if votes {
		own := span{began.skew, began.skew}
		a.poll(ctx, began, others, poll{voters: len(others) + 1, walls: []span{own}})
		return
	}
	if !a.askOne(ctx, began, others) {
		a.poll(ctx, began, others, poll{})
	}
}

// askOne reports whether one voter's answer is enough for a host without a vote, of which there may
// be hundreds. It is not after a jump of the wall clock, nor if it would change the host's time.
func (a *asker) askOne(ctx context.Context, began reading, voters []string) bool {
	s, watches := a.state.Load(), a.env.AskWatched != nil
	starts := watches && s.source == unknown
	if len(voters) == 0 || !starts && !began.continues(s.heard) {
		return false
	}
	var p poll
	if watches {
		p.add(a.measure(ctx, a.env.AskWatched))
	} else {
		p.add(a.ask(ctx, voters[a.turn%len(voters)]))
	}
	b, helped := decide(s.belief, p)
	same := b.source == s.source && b.agrees(s.span)
	if helped && (same || starts && b.source == agreed) {
		a.believe(b, p, began)
		return true
	}
	a.turn++
	return watches && !helped // the watch moves on to another voter by itself
}

// poll asks voters at the same time, and publishes what follows from their answers. It does not
// make callers wait for a silent voter if the answers of the others are enough.
func (a *asker) poll(ctx context.Context, began reading, voters []string, p poll) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer, len(voters))
	for _, id := range voters {
		asking.Go(func() { answers <- a.ask(ctx, id) })
	}
	was := a.state.Load()
	lacksTime := !began.continues(was.heard)
	for left := len(voters); ; left-- {
		b, helped := decide(was.belief, p)
		_, _, agree := p.median()
		enough := agree || lacksTime && (b.source == agreed || b.source == was.source)
		if helped && (left == 0 || enough) {
			a.believe(b, p, began)
		}
		if left == 0 {
			return
		}
		got, ok := a.next(answers, began)
		if !ok {
			return
		}
		p.add(got)
	}
}

// next waits for an answer. It gives up if the wall clock has jumped during a round that has
// already done its work, because callers then wait for the next round.
func (a *asker) next(answers <-chan answer, began reading) (_ answer, ok bool) {
	for {
		var wake <-chan struct{}
		if began.continues(a.state.Load().heard) {
			wake = a.wake
		}
		select {
		case got := <-answers:
			return got, true
		case <-wake:
			if !a.read().continues(began) {
				return answer{}, false
			}
		}
	}
}

// answer is what one voter has said.
type answer struct {
	wall   span
	belief belief
	floor  time.Duration
	err    error
}

func (a *asker) ask(ctx context.Context, voter string) answer {
	return a.measure(ctx, func(ctx context.Context, question []byte, sending func()) ([]byte, error) {
		return a.env.Ask(ctx, voter, question, sending)
	})
}

func (a *asker) measure(
	ctx context.Context, ask func(context.Context, []byte, func()) ([]byte, error),
) answer {
	sent := a.read().mono
	body, err := ask(ctx, a.question(), func() { sent = a.read().mono })
	if err != nil {
		return answer{err: err}
	}
	return decodeAnswer(body, sent, a.read().mono)
}

func (p *poll) add(a answer) {
	if a.err == nil {
		p.walls, p.beliefs = append(p.walls, a.wall), append(p.beliefs, a.belief)
		p.floor = max(p.floor, a.floor)
	}
}
