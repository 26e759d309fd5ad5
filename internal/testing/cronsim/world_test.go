//go:build heavy

package cronsim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

const (
	queueName, scheduleName = "usage", "bill"
	// longLease outlasts a long run, during which no timer fires.
	longLease = 10 * day
	// moment is for how long a consumer runs.
	moment = 200 * time.Millisecond
)

// world has one schedule twice: in a store, and in the ledger. The test's goroutine sleeps while the
// only handler runs.
type world struct {
	*testing.T
	random  *rand.Rand
	cluster *kvtest.Cluster
	ahead   atomic.Int64 // how far the nodes' clock is ahead of the bubble's
	queue   *kvqueue.Queue[int]
	history []string

	// declarer is the process that declares the schedule. It is nil for a tenant's schedule.
	declarer   *rawqueue.Declarer
	isDeclared bool
	value      int

	*ledger
	billedUpTo time.Time
	successes  int
	dead       map[string]*period // by the job's ID
	// during has the times in which a period may be skipped for some of the reasons.
	during  map[rawqueue.SkipReason][][2]time.Time
	reasons map[rawqueue.SkipReason]int // counts the skipped periods
}

func newWorld(t *testing.T, seed int) *world {
	w := &world{T: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), queue: newQueue(longLease),
		dead: map[string]*period{}, during: map[rawqueue.SkipReason][][2]time.Time{},
		reasons: map[rawqueue.SkipReason]int{}}
	w.ahead.Store(int64(time.Until(time.Date(2027, 1, 1, 0, 0, 30, 0, time.UTC))))
	w.cluster = kvtest.NewGroup(t, 2, kvtest.WithOptions(func(_ int, o *kv.Options) {
		testcluster.SetWall(o, w.now)
	}))
	if seed%2 == 0 {
		w.declarer = &rawqueue.Declarer{Queue: rawqueue.Named(queueName), Name: scheduleName}
	}
	c := w.newCalendar()
	w.store(c)
	w.ledger = newLedger(c, w.now())
	w.billedUpTo = w.stored().Covered
	if w.now().Sub(w.billedUpTo).Abs() > time.Second {
		w.fail("a new schedule counts from %v", w.billedUpTo)
	}
	return w
}

const tries = 3

func newQueue(lease time.Duration) *kvqueue.Queue[int] {
	backoff := func(try int) time.Duration { return time.Duration(try*try) * 7 * time.Hour }
	return kvqueue.New[int](queueName, kvqueue.Options{Lease: lease, Tries: tries, Backoff: backoff})
}

func (w *world) now() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())).UTC() }

func (w *world) node() *kv.Node { return w.cluster.Node(w.cluster.Primary()) }

// jump sets the clock forward. It stays clear of the beginnings of periods, which are whole minutes.
func (w *world) jump(d time.Duration) {
	to := w.now().Add(max(d, 0)).Truncate(time.Minute).Add(5 * time.Second)
	if to.Before(w.now().Add(max(d, 0))) {
		to = to.Add(time.Minute)
	}
	w.ahead.Add(int64(to.Sub(w.now())))
	w.advance(w.now())
}

func (w *world) note(format string, args ...any) {
	w.history = append(w.history, w.now().Format(time.DateTime)+" "+fmt.Sprintf(format, args...))
}

// report does not end the test, so a handler may call it.
func (w *world) report(format string, args ...any) {
	w.Helper()
	if !w.Failed() {
		w.Errorf("%s\nafter:\n  %s", fmt.Sprintf(format, args...), strings.Join(w.history, "\n  "))
	}
}

func (w *world) fail(format string, args ...any) {
	w.Helper()
	w.report(format, args...)
	w.FailNow()
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.report("%v", err)
	}
}

func (w *world) transact(f func(*kv.Tx) error) {
	w.Helper()
	w.must(w.node().Transact(w.Context(), f))
}

// lane returns the options of the schedule.
func (w *world) lane() []kvqueue.PutOption {
	if w.declarer != nil {
		return nil
	}
	return []kvqueue.PutOption{kvqueue.Lane("acme")}
}

// store stores the schedule, as a start or a tenant's transaction does.
func (w *world) store(c calendar) {
	w.note("store %+v with the value %d", c.schedule(), w.value)
	w.transact(func(tx *kv.Tx) error {
		if w.declarer == nil {
			return w.queue.RepeatTx(tx, scheduleName, c.schedule(), w.value, w.lane()...)
		}
		w.declarer.Schedule, w.declarer.Data = rawqueue.Schedule(c.schedule()), fmt.Append(nil, w.value)
		w.isDeclared = true
		_, err := w.declarer.Declare(tx, nil)
		return err
	})
}

// stored reads the schedule with its record, also if it is stopped.
func (w *world) stored() rawqueue.Series {
	all := rawqueue.Named(queueName).Select(rawqueue.Filter{})
	for s, err := range all.SchedulesAndStopped(w.node().Reader(w.Context())) {
		w.must(err)
		return s
	}
	w.report("the schedule is gone")
	return rawqueue.Series{}
}

// readRecord gives the ledger the ranges that are stored now, and checks their reasons.
func (w *world) readRecord() {
	w.advance(w.now())
	found, err := w.read(w.stored())
	w.must(err)
	for p, reason := range found {
		w.note("the period %v is skipped: %s", p.instant(), reason)
		w.reasons[reason]++
		fits := func(span [2]time.Time) bool {
			return slices.ContainsFunc(p.instants, func(t time.Time) bool {
				return !t.Before(span[0]) && !t.After(span[1])
			})
		}
		isChecked := reason == rawqueue.SkipPaused || reason == rawqueue.SkipOverlap
		if isChecked && !slices.ContainsFunc(w.during[reason], fits) || reason == rawqueue.SkipMissing {
			w.report("the period %v has the false reason %q", p.instants, reason)
		}
	}
}

// lasting notes a time in which periods may be skipped for a reason. The result ends it.
func (w *world) lasting(reason rawqueue.SkipReason) (end func()) {
	i := len(w.during[reason])
	w.during[reason] = append(w.during[reason], [2]time.Time{w.now(), w.now().Add(1000 * day)})
	return func() { w.during[reason][i][1] = w.now() }
}

// behaviour is what a handler does before it bills. An error ends the attempt.
type behaviour func(ctx context.Context) error

func succeed(context.Context) error { return nil }

// consume runs a consumer for a moment.
func (w *world) consume(b behaviour) { w.consumeOn(w.queue, b, func() {}) }

// consumeOn calls then at the end of the moment, while the consumer still runs.
func (w *world) consumeOn(q *kvqueue.Queue[int], b behaviour, then func()) {
	n := w.node()
	if w.isDeclared {
		w.must(w.declarer.Check(w.Context(), n))
	}
	ctx, stop := context.WithCancel(w.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = q.Work(ctx, n, 1, func(ctx context.Context, j *kvqueue.Job[int]) error {
			return w.handle(ctx, n, j, b)
		})
	}()
	synctest.Sleep(moment)
	then()
	stop()
	<-done
	w.readRecord()
}

var errPermanent = kvqueue.Permanent(errors.New("the card is blocked"))

func (w *world) handle(ctx context.Context, n *kv.Node, j *kvqueue.Job[int], b behaviour) error {
	w.advance(w.now())
	w.note("attempt %d of %v, since %v", j.Try, j.Period, j.Since)
	p := w.at(j.Period)
	if p == nil || p.fate != open || j.Period.After(w.now()) {
		w.report("got an attempt for %v, which is %+v", j.Period, p)
		return nil
	}
	end := w.lasting(rawqueue.SkipOverlap)
	err := b(ctx)
	end()
	if err != nil {
		w.note("it fails: %v", err)
		if errors.Is(err, errPermanent) || j.Last && errors.Is(err, errProvider) {
			p.fate, w.dead[j.ID] = ended, p
		}
		return err
	}
	w.must(n.Transact(ctx, j.Done))
	p.fate = ended
	w.successes++
	w.bill(j.Since, j.Period)
	return nil
}

// bill checks that the bills follow each other without a gap or an overlap.
func (w *world) bill(from, to time.Time) {
	if !to.After(w.billedUpTo) {
		if !from.Equal(to) {
			w.report("the time from %v to %v is billed twice", from, to)
		}
		return
	}
	if !from.Equal(w.billedUpTo) {
		w.report("a bill begins at %v, but the last has ended at %v", from, w.billedUpTo)
	}
	w.billedUpTo = to
}
