package clustertime

import (
	"context"
	"errors"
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
	// disputedEvery is short, because entries are stamped too late until a further voter decides.
	disputedEvery = 250 * time.Millisecond
)

// ErrOlder is the error of Env.Ask for a voter whose release does not know the question.
var ErrOlder = errors.New("the voter is of an older release")

// Env is how a clock reaches the voters.
type Env struct {
	// Voters returns the IDs of the other voters, and whether this host is one too.
	Voters func() (others []string, votes bool)
	// Ask returns what a voter's Clock.Answer has returned. It must have a time-out of its own, and
	// call sending just before the question leaves, so that a dial does not count as a delay.
	Ask    func(ctx context.Context, voter string, question []byte, sending func()) ([]byte, error)
	Logger hclog.Logger
}

// Run keeps the clock up to date until ctx ends.
func (c *Clock) Run(ctx context.Context, env Env) {
	defer c.publish(func(s *state) { s.ended = true })
	a := asker{Clock: c, env: env, turn: rand.IntN(1 << 16)}
	var told Status
	for retry := time.Duration(0); ctx.Err() == nil; {
		a.round(ctx)
		told = c.logChange(env.Logger, told)
		pause := askEvery
		if s := c.state.Load(); s.heard != s.tried {
			retry = wait.Double(retry, minRetry, askEvery)
			_ = wait.Sleep(ctx, minRetry) // however many callers wait
			pause = retry - minRetry
		} else if retry = 0; s.source == disputed {
			pause = disputedEvery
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

// asker is the goroutine of Run.
type asker struct {
	*Clock
	env  Env
	turn int // which voter a host without a vote asks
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
	// There may be hundreds of hosts without a vote. One voter is enough to confirm their time.
	if s := a.state.Load(); len(others) > 0 && s.source != unknown && began.continues(s.heard) {
		var p poll
		p.add(a.ask(ctx, others[a.turn%len(others)]))
		b, helped := decide(s.belief, p)
		if helped && b.source == s.source && (b.source == ownClock || b.agrees(s.span)) {
			a.publish(func(s *state) { s.belief, s.heard = b, began })
			return
		}
		a.turn++
	}
	a.poll(ctx, began, others, poll{})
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
			a.publish(func(s *state) { s.belief, s.heard, s.tried = b, began, began })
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
	err    error
}

func (a *asker) ask(ctx context.Context, voter string) answer {
	sent := a.read().mono
	body, err := a.env.Ask(ctx, voter, a.question(), func() { sent = a.read().mono })
	if err != nil {
		return answer{err: err}
	}
	return decodeAnswer(body, sent, a.read().mono)
}

func (p *poll) add(a answer) {
	switch {
	case a.err == nil:
		p.walls, p.beliefs = append(p.walls, a.wall), append(p.beliefs, a.belief)
	case errors.Is(a.err, ErrOlder):
		p.older++
	}
}
