//go:build heavy

package sqlcmd

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// twoBatches is the number of accounts in these tests.
const twoBatches = format.MaxBatchRows + 10

const addACent = "UPDATE accounts SET cents = cents + 1"

// checkAccount compares the result of addACent with the records. before has their cents. It waits
// until no order can run any more.
func checkAccount(r *rig, b bank, before []account, got result) []account {
	r.Helper()
	synctest.Sleep(format.OrderTTL + time.Second)
	states := map[string]rowState{}
	lines, err := csv.NewReader(strings.NewReader(got.out)).ReadAll()
	testkit.Must(r, err)
	for _, line := range lines[min(1, len(lines)):] {
		states[strings.TrimPrefix(line[0], "'")] = rowState(line[1])
	}
	after := all(r, b.accounts)
	gains := map[rowState]map[int64]int{}
	for i, a := range after {
		state := states[kvtable.K(a.ID).String()]
		if gains[state] == nil {
			gains[state] = map[int64]int{}
		}
		gains[state][a.Cents-before[i].Cents]++
	}
	for state, counts := range gains {
		isRight := map[int64]bool{0: state != "" || got.status == 1,
			1: (state == "" && got.status != 1) || state == unknown}
		for gain := range counts {
			if !isRight[gain] {
				r.Fatalf("the records have gained %v by their states, after\n%s", gains, got.errs)
			}
		}
	}
	want := 0
	if gains[unknown] != nil {
		want = 3
	} else if len(states) > 0 {
		want = 4
	}
	count := regexp.MustCompile(fmt.Sprintf(`(?m)^Updated: %d$`, gains[""][1]))
	if got.status != 1 && (got.status != want || !count.MatchString(got.errs)) {
		r.Fatalf("the exit status is %d with the gains %v, after\n%s", got.status, gains, got.errs)
	}
	for it, err := range r.n.Scan(r.Context(), []byte("kvtable/accounts/"), kv.KeysOnly()) {
		if err != nil || strings.Contains(string(it.Key), format.OrderName) {
			r.Fatalf("%s is left: %v", it.Key, err)
		}
	}
	return after
}

// For the store, a kvctl that is cut off for good is one that was killed. Unlike that, it also
// tells what it believes.
func TestKvctlEndsAtEachStep(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		fault    error // nil for Ctrl-C
		statuses []int
	}{
		"killed before a request": {errCutOff, []int{0, 1, 3, 4}},
		"killed after a request":  {errors.Join(errCutOff, errAnswerLost), []int{0, 1, 3, 4}},
		"one answer is lost":      {errAnswerLost, []int{0}},
		"Ctrl-C":                  {nil, []int{0, 1, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, func(r *rig) {
				if got := endAtEachStep(r, c.fault); !slices.Equal(got, c.statuses) {
					r.Errorf("the exit statuses are %v, want %v", got, c.statuses)
				}
			})
		})
	}
}

// endAtEachStep returns the exit statuses that a fault has led to. Of the tries, it takes the first
// step, or all.
func endAtEachStep(r *rig, fault error) (statuses []int) {
	b := r.openBank(twoBatches)
	accounts := all(r, b.accounts)
	for at := 1; at <= lastStep; at++ {
		if at > testkit.BySize(1, lastStep, lastStep) && at < firstRealBatch {
			continue
		}
		ctx, interrupt := context.WithCancel(r.Context())
		r.atSteps(func(step int) error {
			if step != at {
				return nil
			}
			if fault == nil {
				interrupt()
			}
			return fault
		})
		got := r.run(ctx, nil, "-yes", addACent)
		interrupt()
		accounts = checkAccount(r, b, accounts, got)
		if accounts[0].Cents != accounts[format.MaxBatchRows-1].Cents {
			r.Fatal("a batch is written in part")
		}
		statuses = append(statuses, got.status)
	}
	isSound(r, b.accounts)
	return slices.Compact(slices.Sorted(slices.Values(statuses)))
}

// Two groups have two nodes each, and all run the service, or only the one that is killed does.
func TestUpdatesBesideWritersAndFailovers(t *testing.T) {
	testkit.Slow(t)
	for seed := range uint64(testkit.BySize(4, 40, 400)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { updateBesideFaults(t, seed) })
		})
	}
}

func updateBesideFaults(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	c := kvtest.NewGroup(t, 2, kvtest.Split(2))
	victim := random.IntN(c.Len())
	r := newRig(t, c.Node(0), c.Node(1), c.Node(2), c.Node(3))
	r.n = c.Node(victim)
	b := r.openBank(twoBatches)
	for i := range c.Len() * int(seed%2) {
		r.n = c.Node(i)
		r.prepare(b.accounts, b.payments, b.loans)
	}
	r.n = c.Node((victim + 1) % c.Len())
	before := all(r, b.accounts)
	// With this delay, the messages of a batch's transaction happen at different times.
	for i := range c.Len() {
		for k := range i {
			c.Network.Delay(cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID(k)),
				100*time.Microsecond)
		}
	}

	var acknowledged, attempted [twoBatches]int64
	writing, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		random := rand.New(rand.NewPCG(seed, 1))
		for writing.Err() == nil {
			i := random.IntN(twoBatches)
			err := r.n.Transact(t.Context(), func(tx *kv.Tx) error {
				_, err := b.accounts.Update(tx, kvtable.K(i+1),
					func(a *account) error { a.Visits++; return nil })
				return err
			})
			attempted[i]++
			if err == nil {
				acknowledged[i]++
			}
			synctest.Sleep(time.Duration(attempted[i]) * 10 * time.Millisecond)
		}
	})

	// The node dies shortly after a step of the last try or of the real batches.
	at, reached := firstRealBatch-3+random.IntN(8), make(chan struct{})
	reach := sync.OnceFunc(func() { close(reached) })
	r.atSteps(func(step int) error {
		if step >= at {
			reach()
		}
		return nil
	})
	results := make(chan result, 1)
	go func() { results <- r.run(t.Context(), nil, "-yes", addACent) }()
	var got result
	select {
	case <-reached:
		synctest.Sleep(time.Duration(random.IntN(20_000)) * time.Microsecond)
		r.servers[kvtest.ID(victim)].Close()
		c.Kill(victim)
		got = <-results
	case got = <-results:
		t.Errorf("the statement has ended before step %d: %+v", at, got)
	}
	stop()
	writer.Wait()
	t.Logf("a kill at step %d has led to the exit status %d", at, got.status)

	for i, a := range checkAccount(r, b, before, got) {
		if a.Visits < acknowledged[i] || a.Visits > attempted[i] {
			t.Errorf("account %d has %d visits, of which %d were acknowledged", a.ID, a.Visits,
				acknowledged[i])
		}
	}
	isSound(r, b.accounts)
}
