//go:build unix

package chaos

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/rig"
)

// workload is the clients of a fleet, and what they were answered.
type workload struct {
	f     *fleet
	began time.Time
	stop  chan struct{}
	wg    sync.WaitGroup

	history rig.History // of the registers

	mu        sync.Mutex
	seen      map[string]string // a value that each register had not long ago
	added     map[string]string // of the set of unique keys: what came of each
	transfers map[string]move
	count     map[string]int // of operations, by outcome
	pause     time.Duration  // the longest that no write was acknowledged
	lastAck   time.Time
	faults    []string // what was answered that is wrong

	ticks  *counter      // what queue reads
	large  *counter      // values of some MB
	queued chan struct{} // an item for each request of queue that has no answer
}

// move is a transfer, and what came of it.
type move struct {
	from, to string
	amount   int
	outcome  string
}

const (
	accounts = 10
	deposit  = 1000
	opTime   = 3 * time.Second
)

func account(i int) string { return fmt.Sprintf("{bank}%d", i) }

func newWorkload(f *fleet) *workload {
	return &workload{f: f, began: time.Now(), stop: make(chan struct{}), seen: map[string]string{}, added: map[string]string{},
		transfers: map[string]move{}, count: map[string]int{}, lastAck: time.Now(),
		ticks: &counter{name: "tick"}, large: &counter{name: "large", size: 2 << 20}, queued: make(chan struct{}, 200)}
}

// start opens the accounts, and lets the clients begin.
func (w *workload) start(seed uint64) {
	w.f.t.Helper()
	for i := range accounts {
		var r Result
		if err := w.f.procs[0].call("Do", Op{Kind: "set", Key: account(i), Value: strconv.Itoa(deposit), Timeout: 30 * time.Second}, &r, time.Minute); err != nil || r.Err != "" {
			w.f.t.Fatalf("open account %d: %v, %+v", i, err, r)
		}
	}
	tick := func(rnd *rand.Rand, _, _ int) { w.countOn(rnd, w.ticks) }
	ask := func(rnd *rand.Rand, _, _ int) { w.queue(rnd) }
	large := func(rnd *rand.Rand, _, n int) {
		if n%50 == 0 {
			w.countOn(rnd, w.large)
		}
	}
	for i, client := range []func(*rand.Rand, int, int){w.register, w.register, w.register, w.register, w.add, w.add, w.transfer, w.transfer, tick, ask, large} {
		rnd := rand.New(rand.NewPCG(seed, uint64(100+i)))
		w.wg.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-w.stop:
					return
				case <-time.After(time.Duration(1+rnd.IntN(15)) * time.Millisecond):
				}
				client(rnd, i, n)
			}
		})
	}
}

func (w *workload) end() {
	close(w.stop)
	w.wg.Wait()
}

// do asks some process. A process that is down was not asked; of one that does not answer nobody
// knows.
func (w *workload) do(rnd *rand.Rand, op Op) (r Result) {
	return w.doOn(w.f.procs[rnd.IntN(len(w.f.procs))], op)
}

func (w *workload) doOn(p *proc, op Op) (r Result) {
	op.Timeout = opTime
	out := new(Result)
	switch err := p.call("Do", op, out, 2*opTime); {
	case err == errDown: //nolint:errorlint // as it is
		r.Err = "down"
	case err != nil:
		r.Err = "unknown"
	default:
		r = *out // what arrives later than that is not looked at
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count[r.Err]++
	if r.Err == "" && op.Kind != "get" {
		now := time.Now()
		w.pause, w.lastAck = max(w.pause, now.Sub(w.lastAck)), now
	}
	return r
}

// register works on one of some keys, that others work on too. After a while there are others: the
// histories stay short.
func (w *workload) register(rnd *rand.Rand, client, n int) {
	key := fmt.Sprintf("r%d.%d", int(time.Since(w.began)/(4*time.Second)), rnd.IntN(4))
	op := Op{Kind: []string{"get", "get", "get", "set", "set", "cas", "cas", "swap", "swap", "delete"}[rnd.IntN(10)], Key: key, Value: fmt.Sprintf("%d.%d", client, n)}
	switch op.Kind {
	case "cas":
		op.Old = w.lastSeen(key)
	case "delete":
		op.Value = ""
	}
	call := w.history.Call()
	in, out := registerCall(op, w.do(rnd, op))
	w.history.Add(key, &rig.Register, in, out, call)
	if value := cmp.Or(in.New, out.Value); out.Outcome == rig.Done && value != "" {
		w.mu.Lock()
		w.seen[key] = value
		w.mu.Unlock()
	}
}

// registerCall translates a call and its answer for rig.Register.
func registerCall(op Op, r Result) (rig.Input, rig.Output) {
	out := rig.Output{Outcome: map[string]rig.Outcome{"": rig.Done, "absent": rig.Conflict,
		"conflict": rig.Conflict, "unknown": rig.Unknown, "down": rig.Failed,
		"failed": rig.Failed}[r.Err]}
	switch op.Kind {
	case "get":
		if out.Value = r.Value; r.Err == "absent" {
			out.Outcome = rig.Done
		} else if out.Outcome == rig.Unknown {
			out.Outcome = rig.Failed // it says nothing
		}
		return rig.Input{Op: rig.Get}, out
	case "delete":
		return rig.Input{Op: rig.Delete}, out
	case "cas":
		return rig.Input{Op: rig.Compare, Old: op.Old, New: op.Value}, out
	case "swap":
		if out.Outcome == rig.Conflict { // another wrote meanwhile, perhaps what was there before
			out.Outcome = rig.Failed
		}
		if r.Found { // it says itself what it found, unless nobody heard it
			return rig.Input{Op: rig.Compare, Old: r.Value, New: op.Value}, out
		}
	}
	return rig.Input{Op: rig.Set, New: op.Value}, out
}

// lastSeen is a value that the register had not long ago.
func (w *workload) lastSeen(key string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.seen[key], "nothing")
}

// add writes a key that nobody else does.
func (w *workload) add(rnd *rand.Rand, client, n int) {
	key := fmt.Sprintf("log-%d-%d", client, n)
	r := w.do(rnd, Op{Kind: "set", Key: key, Value: strings.Repeat("x", rnd.IntN(2000))})
	w.mu.Lock()
	w.added[key] = r.Err
	w.mu.Unlock()
}

// transfer moves money between two accounts.
func (w *workload) transfer(rnd *rand.Rand, client, n int) {
	from := rnd.IntN(accounts)
	m := move{from: account(from), to: account((from + 1 + rnd.IntN(accounts-1)) % accounts), amount: 1 + rnd.IntN(20)}
	id := fmt.Sprintf("{bank}t-%d-%d", client, n)
	m.outcome = w.do(rnd, Op{Kind: "transfer", Key: m.to, Old: m.from, Amount: m.amount, Value: id}).Err
	w.mu.Lock()
	w.transfers[id] = m
	w.mu.Unlock()
}

// check holds what the clients were answered against what is there in the end.
func (w *workload) check(t *testing.T, end map[string]string) {
	t.Helper()
	value := func(key string) (string, bool) {
		v, ok := end[key]
		_, v, _ = strings.Cut(v, " ")
		return v, ok
	}
	for key, outcome := range w.added {
		_, there := value(key)
		if outcome == "" && !there {
			t.Errorf("%s was acknowledged, and is not there", key)
		}
		if there && (outcome == "failed" || outcome == "down") {
			t.Errorf("%s was %s, and is there", key, outcome)
		}
	}
	for _, f := range w.faults {
		t.Error(f)
	}
	for _, c := range []*counter{w.ticks, w.large} {
		key, acked, _ := c.now()
		if v, _ := value(key); number(v) < acked {
			t.Errorf("%s holds %.20q, %d was acknowledged", key, v, acked)
		}
	}
	balance, sum := map[string]int{}, 0
	for i := range accounts {
		balance[account(i)] = deposit
	}
	for id, m := range w.transfers {
		_, happened := value(id)
		if m.outcome == "" && !happened {
			t.Errorf("%s was acknowledged, and has not happened", id)
		}
		if happened && m.outcome != "" && m.outcome != "unknown" {
			t.Errorf("%s was told to be %q, and has happened", id, m.outcome)
		}
		if happened {
			balance[m.from] -= m.amount
			balance[m.to] += m.amount
		}
	}
	for a, want := range balance {
		v, _ := value(a)
		got, err := strconv.Atoi(v)
		if err != nil || got != want {
			t.Errorf("account %s holds %q, its transfers leave %d", a, v, want)
		}
		sum += got
	}
	if sum != accounts*deposit {
		t.Errorf("the accounts hold %d, not %d", sum, accounts*deposit)
	}
	if undecided := w.history.Check(t); undecided > 0 {
		t.Errorf("the histories of %d registers could not be checked in time", undecided)
	}
}

func (w *workload) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	total := 0
	for _, n := range w.count {
		total += n
	}
	return fmt.Sprintf("%d operations: %d done, %d conflicts, %d absent, %d of unknown outcome, %d refused, %d of a process that was down; the longest without a write %v",
		total, w.count[""], w.count["conflict"], w.count["absent"], w.count["unknown"], w.count["failed"], w.count["down"], w.pause.Round(time.Millisecond))
}
