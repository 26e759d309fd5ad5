package clustertime

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/wait"
)

// host is a clock with a wall clock that the test sets.
type host struct {
	*Clock
	shift  atomic.Int64
	silent atomic.Bool // questions to it, and its own, time out
	asked  atomic.Int64
}

const (
	voters    = 3 // further hosts have no vote
	roundTrip = 10 * ms
)

func start(t *testing.T, count int, prepare func([]*host)) []*host {
	hosts := make([]*host, count)
	for i := range hosts {
		h := new(host)
		h.Clock = New(func() time.Time { return time.Now().Add(time.Duration(h.shift.Load())) })
		hosts[i] = h
	}
	prepare(hosts)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for i, h := range hosts {
		env := Env{Logger: hclog.NewNullLogger()}
		env.Voters = func() (others []string, votes bool) {
			for j := range voters {
				if j != i {
					others = append(others, strconv.Itoa(j))
				}
			}
			return others, i < voters
		}
		env.Ask = func(ctx context.Context, id string, question []byte, _ func()) ([]byte, error) {
			j, _ := strconv.Atoi(id)
			if hosts[j].asked.Add(1); hosts[j].silent.Load() || h.silent.Load() {
				return nil, errors.Join(errors.New("time-out"), wait.Sleep(ctx, time.Second))
			}
			return hosts[j].Answer(strconv.Itoa(i), question), wait.Sleep(ctx, roundTrip)
		}
		running.Go(func() { h.Run(t.Context(), env) })
	}
	return hosts
}

func wantTime(t *testing.T, h *host, shift, within time.Duration) {
	t.Helper()
	began := time.Now()
	if err := h.Settle(t.Context()); err != nil || time.Since(began) > within {
		t.Fatalf("Settle: got %v after %v, want nil within %v", err, time.Since(began), within)
	}
	earliest, latest := h.Range()
	if off := time.Until(latest) - shift; off.Abs() > roundTrip || !earliest.Equal(latest) {
		t.Fatalf("got %v to %v, want %v", earliest, latest, time.Now().Add(shift))
	}
}

func TestRightClocksAreUsedAsTheyAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := start(t, 4, func([]*host) {})
		time.Sleep(5 * time.Second)
		for i, h := range hosts {
			if got := h.Latest(); !got.Equal(time.Now()) || h.Status() != (Status{}) {
				t.Errorf("host %d: got %v and %+v, want %v", i, got, h.Status(), time.Now())
			}
		}
	})
}

func TestSilentVoterDelaysNoCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := start(t, 4, func(hosts []*host) { hosts[2].silent.Store(true) })
		time.Sleep(5 * time.Second)
		for _, h := range []*host{hosts[0], hosts[3]} {
			for i := range 20 { // at each point of a round
				time.Sleep(130 * ms)
				h.shift.Store(int64(hour) * int64((i+1)%2))
				wantTime(t, h, 0, 3*roundTrip)
			}
		}
	})
}

func TestHostThatStartsAloneExpiresNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := start(t, 3, func(hosts []*host) {
			hosts[0].silent.Store(true)
			hosts[0].shift.Store(int64(hour))
		})[0]
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := h.Confirm(ctx); err == nil || h.HasHeard() || h.Earliest().Year() != 1970 {
			t.Fatalf("got %v, and the time %v, want neither confirmed nor known", err, h.Earliest())
		}
		if !h.state.Load().isSettled(h.read()) {
			t.Fatal("got callers that wait for each round, want them to wait for the first only")
		}
		h.silent.Store(false)
		if err := h.Confirm(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantTime(t, h, 0, 0)
	})
}

func TestWorkerAsksOneVoterAndIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := start(t, 4, func(hosts []*host) { hosts[3].shift.Store(int64(-hour)) })
		count := func() (asked int64, offset time.Duration) {
			for _, h := range hosts {
				asked, offset = asked+h.asked.Swap(0), offset+h.WrongCallers()["3"]
			}
			return asked, offset
		}
		time.Sleep(10 * time.Second)
		count()
		time.Sleep(10 * time.Second)
		if asked, offset := count(); asked > 10*(voters*2+1) || (offset+hour).Abs() > time.Second {
			t.Errorf("got %d questions in 10 s and the offset %v, want 70 and -1h", asked, offset)
		}
	})
}

// All machines wake from a pause. The worker asks before the voters have noticed that.
func TestVotersPassOnNoTimeFromBeforeAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := start(t, 4, func([]*host) {})
		time.Sleep(5*time.Second + 500*ms)
		for _, h := range hosts {
			h.shift.Store(int64(hour))
		}
		if err := hosts[3].Await(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantTime(t, hosts[3], hour, 0)
	})
}

func TestGuessIsTheEarliestClockButNotBeforeTheLastAgreedTime(t *testing.T) {
	for name, c := range map[string]struct{ wrong, agreed, want time.Duration }{
		"a fast clock":              {wrong: 8 * hour, agreed: -hour, want: 0},
		"a slow clock":              {wrong: -8 * hour, agreed: -hour, want: -hour + 2*keepEvery},
		"a slow clock, a short cut": {wrong: -8 * hour, agreed: -keepEvery, want: 0},
		"two slow clocks":           {wrong: -8 * hour, agreed: hour, want: hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			hosts := start(t, 4, func(hosts []*host) {
				hosts[0].shift.Store(int64(c.wrong))
				hosts[1].Recall(began.Add(c.agreed).UnixNano()) // the others learn it from that one
				hosts[2].silent.Store(true)
			})
			time.Sleep(5 * time.Second)
			for _, i := range []int{0, 1, 3} {
				got, err := hosts[i].Now()
				if off := got.Sub(began) - c.want; !errors.Is(err, errDisputed) || off < -time.Second ||
					off > 6*time.Second || hosts[i].Earliest().Year() != 1970 {
					t.Errorf("%s, host %d: got %v and %v, want %v in a dispute, and no expiry",
						name, i, got.Sub(began), err, c.want)
				}
			}
		})
	}
}
