//go:build heavy

package kvctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

// agenda is a queue whose jobs are known by their values.
type agenda struct {
	*kvqueue.Queue[string]
	d   *desk
	n   *kv.Node
	ids map[string]string
}

func (d *desk) agenda(n *kv.Node, name string, o kvqueue.Options) *agenda {
	return &agenda{kvqueue.New[string](name, o), d, n, map[string]string{}}
}

func (a *agenda) add(lane any, value string, in time.Duration, opts ...kvqueue.PutOption) bool {
	a.d.Helper()
	opts = append(opts, kvqueue.Lane(lane), kvqueue.Delay(in))
	added, err := kv.TransactValue(a.d.Context(), a.n, func(tx *kv.Tx) (kvqueue.Added, error) {
		return a.Add(tx, value, opts...)
	})
	a.d.must(err)
	a.ids[value] = added.ID
	return !added.Duplicate
}

// steer calls a method such as Cancel for some jobs.
func (a *agenda) steer(method func(*kv.Tx, string) error, values ...string) {
	a.d.Helper()
	for _, value := range values {
		a.d.must(a.n.Transact(a.d.Context(), func(tx *kv.Tx) error {
			return method(tx, a.ids[value])
		}))
	}
}

// waiting describes the jobs that wait in a lane.
func (a *agenda) waiting(lane any) (all []string) {
	a.d.Helper()
	f := kvqueue.Filter{Lane: lane, State: kvqueue.Waiting}
	for j, err := range a.List(a.n.Reader(a.d.Context()), f) {
		a.d.must(err)
		all = append(all, fmt.Sprint(j.Value, " ", j.ID, " ", j.Due.UnixMicro()))
	}
	return all
}

func (a *agenda) waits(lane any, want ...string) {
	a.d.Helper()
	var got []string
	for _, j := range a.waiting(lane) {
		got = append(got, strings.Fields(j)[0])
	}
	if !slices.Equal(got, want) {
		a.d.Fatalf("these jobs wait in the lane %v: %q, want %q", lane, got, want)
	}
}

// work runs a consumer for a while, and returns the values that it has got. Those that begin with
// "fail" fail, and those that begin with "snooze" ask for a day.
func (a *agenda) work(span time.Duration) (got []string) {
	ctx, cancel := context.WithTimeout(a.d.Context(), span)
	defer cancel()
	var mu sync.Mutex
	_ = a.Work(ctx, a.n, 1, func(_ context.Context, j *kvqueue.Job[string]) error {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, j.Value)
		switch {
		case strings.HasPrefix(j.Value, "fail"):
			return errors.New("it has failed")
		case strings.HasPrefix(j.Value, "snooze"):
			return kvqueue.Snooze(24 * time.Hour)
		}
		return nil
	})
	return got
}

func TestARewindBringsBackTheTimersOfADeletedTenant(t *testing.T) {
	for _, keep := range []time.Duration{0, time.Hour} {
		t.Run(fmt.Sprint("KeepDone ", keep), func(t *testing.T) {
			alone(t, func(d *desk, n *kv.Node) {
				users, _ := d.payroll(n, "users", true)
				d.hire(n, users, "acme", 1)
				a := d.agenda(n, "timers", kvqueue.Options{KeepDone: keep})
				a.add("acme", "plain", time.Minute)
				a.add("acme", "unique", 2*time.Minute, kvqueue.Unique("u"))
				a.add("acme", "coalesced", 3*time.Minute, kvqueue.Coalesce("c"))
				then := a.waiting("acme")
				d.kvctl("backup monday", 0)
				_, err := a.CancelLane(d.Context(), n, "acme")
				d.must(err)
				d.kvctl("delete -yes -record -prefix kvtable/users/r/", 0)

				d.kvctl("rewind -tenant acme monday", 1, "future jobs 3 0 0 0")
				a.waits("acme")
				d.kvctl("rewind -yes -tenant acme monday", 0, "Written: 1", "Jobs restored: 3")
				d.kvctl("rewind -tenant acme monday", 0, "future jobs 0 0 0 3")
				if got := a.waiting("acme"); !slices.Equal(got, then) {
					t.Fatalf("got the jobs %q, want %q", got, then)
				}
				info, err := a.Get(n.Reader(d.Context()), a.ids["plain"])
				if err != nil || info.State != kvqueue.Waiting {
					t.Errorf("Get: %+v, %v", info, err)
				}
				d.prints("count kvqueue/timers/z/", "0\n")
				if a.add("acme", "twin", time.Hour, kvqueue.Unique("u")) ||
					a.add("acme", "twin", time.Hour, kvqueue.Coalesce("c")) {
					t.Error("a job has come back without its key")
				}
				if got := a.work(50 * time.Second); got != nil {
					t.Errorf("%q have run early", got)
				}
				want := []string{"plain", "unique", "coalesced"}
				if got := a.work(3 * time.Minute); !slices.Equal(got, want) {
					t.Errorf("%q have run, want %q", got, want)
				}
			})
		})
	}
}

func TestARewindLeavesTheJobsThatAreNoTimers(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		a := d.agenda(n, "timers", kvqueue.Options{KeepDone: time.Hour,
			Backoff: func(int) time.Duration { return 12 * time.Hour }})
		a.add("acme", "fail-due", time.Second)
		a.add("acme", "fail-early", time.Hour)
		a.add("acme", "prompt-then", 0)
		a.add("acme", "kept", 2*time.Hour)
		d.kvctl("backup monday", 0)
		a.steer(a.RunNow, "fail-early")
		a.add("acme", "snooze-new", 2*time.Second)
		a.work(3 * time.Second)
		a.add("acme", "prompt-new", 0)
		a.add("acme", "new", time.Hour)
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			return a.RepeatTx(tx, "bill", kvqueue.Schedule{Every: 1000 * time.Hour}, "run",
				kvqueue.Lane("acme"))
		}))
		want := slices.DeleteFunc(a.waiting("acme"),
			func(j string) bool { return strings.HasPrefix(j, "new ") })

		d.kvctl("rewind -only-add -tenant acme monday", 0, "future jobs 0 0 0 2")
		d.kvctl("rewind -yes -tenant acme monday", 0, "future jobs 0 0 1 1", "Jobs cancelled: 1",
			"attempt in the backup: 1.", "belong to a schedule: 5.")
		if got := a.waiting("acme"); len(got) != 6 || !slices.Equal(got, want) {
			t.Errorf("got the jobs %q, want %q", got, want)
		}
	})
}

func TestARewindNamesTheTimersThatDoNotComeBack(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		const rewind = "rewind -tenant acme monday"
		a := d.agenda(n, "timers", kvqueue.Options{KeepDone: time.Hour})
		b := d.agenda(n, "unkept", kvqueue.Options{})
		a.add("acme", "ran", time.Second)
		a.add("acme", "cancelled", time.Second)
		a.add("acme", "soon", time.Minute)
		a.add("acme", "early", time.Hour)
		b.add("acme", "early", time.Hour, kvqueue.Unique("e"))
		a.add("acme", "unique", time.Hour, kvqueue.Unique("u"))
		a.add("acme", "coalesced", time.Hour, kvqueue.Coalesce("c"))
		d.kvctl("backup monday", 0)
		a.steer(a.Cancel, "cancelled", "soon", "unique", "coalesced")
		for _, q := range []*agenda{a, b} {
			q.steer(q.RunNow, "early")
			q.work(2 * time.Second)
		}
		a.add("acme", "holder", 0, kvqueue.Unique("u"))
		a.add("acme", "twin", 0, kvqueue.Coalesce("c"))

		out := d.typing(yesAfter(func() { time.Sleep(time.Minute) }), rewind, 4,
			"fallen due since the backup: 2.", "fallen due since the backup: 3.",
			"Left out: 2, because the job has been run ahead of its time",
			"Left out: 2, because another job has its key")
		for _, value := range []string{"ran", "cancelled", "soon"} {
			if !strings.Contains(out, "timers "+a.ids[value]+", due at 2000-01-01T00:0") {
				t.Errorf("the job %q is not named", value)
			}
		}
		a.waits("acme", "holder", "twin")
		b.waits("acme")

		a.work(time.Second) // a job that has ended keeps its key from no timer
		d.kvctl(rewind+" -yes", 4, "Jobs restored: 2")
		a.waits("acme", "unique", "coalesced")
	})
}

// The timer was there when kvctl made its plan, and has run on the later data while kvctl asked.
func TestARewindNamesATimerThatRunsAfterItsPlan(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		users, _ := d.payroll(n, "users", true)
		d.hire(n, users, "acme", 1)
		a := d.agenda(n, "timers", kvqueue.Options{})
		a.add("acme", "soon", time.Second)
		d.kvctl("backup monday", 0)
		d.hire(n, users, "acme", 2)
		d.typing(yesAfter(func() {
			a.work(2 * time.Second)
			a.add("acme", "new", time.Hour)
		}), "rewind -tenant acme monday", 4, a.ids["soon"], "Jobs cancelled: 1")
		a.waits("acme")
	})
}

func TestARewindTakesOnlyTimersThatAreSurelyTheTenants(t *testing.T) {
	alone(t, func(d *desk, n *kv.Node) {
		users, _ := d.payroll(n, "users", true)
		d.hire(n, users, "acme", 1)
		a := d.agenda(n, "timers", kvqueue.Options{})
		a.add(42, "numbered", time.Hour)
		d.kvctl("backup monday", 0)
		a.steer(a.Cancel, "numbered")
		a.add("acme", "new", time.Hour)
		a.add("later", "later", time.Hour)

		const flag = "-prefix 'kvqueue/*/l/w/{acme#}/'"
		d.kvctl("rewind -yes -tenant acme -table users monday", 4, flag)
		d.kvctl("rewind -yes -tenant 42 monday", 4, "-prefix 'kvqueue/*/l/w/{!b42#}/'")
		d.kvctl("rewind -yes -tenant acme -tenant later monday", 4, "has nothing of -tenant later")
		d.kvctl("rewind -yes -prefix kv monday", 0, "in the backup: 1, and in the cluster: 2.")
		a.waits("acme", "new")
		a.waits(42)
		d.kvctl("rewind -yes -tenant acme -table users monday "+strings.ReplaceAll(flag, "'", ""),
			0)
		d.kvctl("rewind -yes -tenant 42 -prefix kvqueue/*/l/w/{!b42#}/ monday", 0)
		a.waits("acme")
		a.waits(42, "numbered")
		a.waits("later", "later")
	})
}

// kvctl is killed at each of its writes in turn, once before the write and once after it.
func TestAKilledRewindIsRepeatedToTheSameEnd(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(t.TempDir())
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		const day, rewind = 24 * time.Hour, "rewind -yes -tenant acme monday"
		n := c.Node(0)
		users, _ := d.payroll(n, "users", true)
		invoices := d.invoices(n, true)
		a := d.agenda(n, "timers", kvqueue.Options{KeepDone: day})
		b := d.agenda(n, "reminders", kvqueue.Options{})
		for _, lane := range []string{"acme2", "acme"} { // the IDs of the last one are remembered
			d.hire(n, users, lane, 2)
			invoices.issue(lane)
			a.add(lane, "lost", day)
			a.add(lane, "replaced", 2*day, kvqueue.Unique("u"))
			a.add(lane, "kept", 3*day)
			b.add(lane, "hastened", 2*day, kvqueue.Coalesce("c"))
		}
		d.kvctl("backup monday", 0)
		a.add("acme2", "foreign", day)
		state := func() string {
			return fmt.Sprintln(a.waiting("acme"), b.waiting("acme"), a.waiting("acme2"),
				b.waiting("acme2"), d.results("scan", "kvtable/users/r/", "kvtable/invoices/r/",
					"kvqueue/*/u/", "kvqueue/*/k/", "kvqueue/*/l/i/"))
		}
		want, issued := state(), int64(1)

		for point, killed := 0, true; killed; point++ {
			a.steer(a.Cancel, "lost", "replaced")
			a.add("acme", "successor", day, kvqueue.Unique("u"))
			b.add("acme", "hastened", day, kvqueue.Coalesce("c"))
			b.add("acme", "new", day)
			d.kvctl("delete -record kvtable/users/r/{acme#}0#", 0)
			issued++
			if got := invoices.issue("acme"); got != issued {
				t.Fatalf("got the number %d, want %d", got, issued)
			}
			killed = d.killAtWrite(n, point/2, point%2 == 1, rewind)
			if !killed && point < 10 {
				t.Fatalf("the rewind has only %d writes", point/2)
			}
			d.kvctl(rewind, 0)
			if got := state(); got != want {
				t.Fatalf("after a kill at point %d: got\n%s\nwant\n%s", point, got, want)
			}
		}
		d.sound(n, users, 4)
	})
}

// killAtWrite runs a command, of which nothing arrives after some writes. It reports whether the
// command has come that far.
func (d *desk) killAtWrite(n *kv.Node, writes int, lastArrives bool, line string) (killed bool) {
	ctx, kill := context.WithCancel(d.Context())
	defer kill()
	h, addrs := deskAdmin(n), d.env["KVCTL_ADDR"]
	var mu sync.Mutex
	d.serve("doomed", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		isWrite := r.URL.Path == "/admin"+admin.Prefix+"write"
		isLast := isWrite && writes == 0
		writes -= countIf(isWrite)
		mu.Unlock()
		switch {
		case ctx.Err() != nil:
		case !isLast:
			h.ServeHTTP(w, r)
		case lastArrives:
			h.ServeHTTP(httptest.NewRecorder(), r)
			kill()
		default:
			kill()
		}
	}))
	d.env["KVCTL_ADDR"] = "http://doomed"
	runLine(ctx, d.console(nil, io.Discard, io.Discard), strings.Fields(line))
	d.env["KVCTL_ADDR"] = addrs
	return ctx.Err() != nil
}
