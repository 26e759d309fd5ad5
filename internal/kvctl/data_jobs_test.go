//go:build heavy

package kvctl

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

func TestAnIncidentInAQueue(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, q := c.Node(0), kvqueue.New[string]("mails", kvqueue.Options{Timeout: time.Second})
		d.kvctl("queues", 0, "there is no queue")
		for _, line := range []string{"jobs typo", "jobs pause typo", "jobs cancel -all typo",
			"jobs show typo 1", "jobs run typo 1"} {
			d.kvctl(line, 4, "there is no queue typo")
		}
		d.must(q.Repeat(d.Context(), n, "p", kvqueue.Schedule{Cron: "@yearly"}, "periodic"))
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			return errors.Join(q.Put(tx, "ann"), q.Put(tx, "bob", kvqueue.Coalesce("bob")),
				q.Put(tx, "<spam>", kvqueue.Lane(7)), q.Put(tx, "hangs"))
		}))
		time.Sleep(61 * time.Second)
		d.kvctl("queues", 0, "mails 4 1m1s 1 0 0 0 0 0", "most due jobs: 7 (1)")
		d.kvctl("status", 4, "The queue mails has no consumer")

		var mended atomic.Bool
		var sent atomic.Int64
		n.Go(func(stop context.Context) {
			_ = q.Work(stop, n, 4, func(_ context.Context, j *kvqueue.Job[string]) error {
				if j.Value == "hangs" {
					<-stop.Done()
				} else if mended.Load() {
					sent.Add(1)
					return nil
				}
				return errors.New("503 from the provider")
			})
		})
		time.Sleep(5 * time.Second)
		status := d.kvctl("status", 4, "has 3 failing jobs, with 3 failed attempts",
			"has 1 overdue job", "kvctl jobs list -failing mails")
		if strings.Contains(status, "provider") {
			t.Error("got an error of a job in the status")
		}
		d.kvctl("jobs", 0, "some are failing")
		d.kvctl("jobs pause mails", 0)
		d.kvctl("status", 4, "The queue mails is paused")
		d.kvctl("queues -json", 0, `"failing":3,"overdue":1`, `"paused":true`)
		bob := strings.Split(d.results("jobs", "list", "-failing", "-contains", "bob"), "\t")
		if len(bob) != 8 || bob[3] != "waiting" || bob[6] != "503 from the provider" {
			t.Fatalf("got %q", bob)
		}
		d.kvctl("jobs show mails "+bob[1], 0, "state waiting", "failed attempts 3", "coalesce bob")
		d.kvctl("jobs cancel -failing mails "+bob[1], 2, "need -all")
		d.kvctl("jobs list -contains <spam>", 0, " 7 waiting ")
		for _, unset := range []string{"-lane=", "-contains="} {
			d.kvctl("jobs cancel -all -yes "+unset+" mails", 2, "it is empty")
		}
		d.prints("jobs run mails "+bob[1]+" "+bob[1], "1\n")
		d.prints("jobs cancel -all -yes -lane 7 mails", "1\n")
		mended.Store(true)
		d.prints("jobs run -all -yes mails", "2\n")
		d.kvctl("jobs resume mails", 0)
		time.Sleep(time.Second)
		d.kvctl("jobs show mails "+bob[1], 4, "it may be done")
		d.kvctl("jobs run mails "+bob[1], 4, "IDs that no waiting job of mails has: 1")
		d.prints("jobs cancel -all -yes mails", "1\n")
		if left := d.results("jobs", "list"); sent.Load() != 2 || strings.Count(left, "\n") != 1 ||
			!strings.Contains(left, "periodic") {
			t.Errorf("got %d mails, and the jobs %q", sent.Load(), left)
		}
	})
}

func TestFinishedJobsAndShortIDs(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, q := c.Node(0), kvqueue.New[string]("mails", kvqueue.Options{KeepDone: time.Hour})
		var ann, bob kvqueue.Added
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			var errs [2]error
			ann, errs[0] = q.Add(tx, "ann", kvqueue.Lane("acme"), kvqueue.Unique("hello"))
			bob, errs[1] = q.Add(tx, "bob", kvqueue.Delay(time.Hour))
			return errors.Join(errs[0], errs[1], q.RepeatTx(tx, 7,
				kvqueue.Schedule{Cron: "@yearly"}, "periodic", kvqueue.Lane("acme")))
		}))
		n.Go(func(ctx context.Context) {
			_ = q.Work(ctx, n, 1, func(context.Context, *kvqueue.Job[string]) error { return nil })
		})
		time.Sleep(time.Second)
		d.prints("jobs cancel mails "+rawqueue.ShortID(bob.ID)+" "+bob.ID, "1\n")
		d.kvctl("jobs show mails "+rawqueue.ShortID(ann.ID), 0, "state done", "created", "started",
			"finished", "unique hello")
		d.kvctl("jobs show mails AAAAAAAA", 4, "no job of mails has that ID")
		d.kvctl("jobs list -contains ann -lane acme mails", 0, " acme done ")
		d.kvctl("jobs list -state cancelled mails", 0, bob.ID)
		d.kvctl("jobs cancel -all -state done mails", 2, "cannot be changed")
		d.prints("jobs cancel -all -yes -lane acme mails", "0\n") // neither done nor periodic ones
	})
}

func TestErasingFinishedJobs(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, q := c.Node(0), kvqueue.New[string]("mails", kvqueue.Options{KeepDone: time.Hour})
		n.Go(func(ctx context.Context) {
			_ = q.Work(ctx, n, 1, func(context.Context, *kvqueue.Job[string]) error { return nil })
		})
		// v0.6 has stored these records.
		for i, value := range []string{"oldest", "older"} {
			id := fmt.Sprintf("0000000000%d000000ABCDEFGHIJK%dn", i, i)
			d.must(n.Set(d.Context(), []byte("kvqueue/mails/z/d/"+id[:11]+"/{"+id+"}"),
				[]byte(`1 {"finished":"1999-01-01T00:00:00Z"} "`+value+`"`)))
		}
		var last kvqueue.Added
		for _, to := range []string{"ann@example.com", "joann@example.com", "bob@example.com"} {
			d.must(n.Transact(d.Context(), func(tx *kv.Tx) (err error) {
				last, err = q.Add(tx, to)
				return err
			}))
			time.Sleep(time.Second)
		}
		lists := func(want string, flags ...string) {
			t.Helper()
			args := slices.Concat([]string{"jobs", "list"}, flags, []string{"mails"})
			got := regexp.MustCompile(`"(\w+)`).FindAllStringSubmatch(d.results(args...), -1)
			var names []string
			for _, name := range got {
				names = append(names, name[1])
			}
			if strings.Join(names, " ") != want {
				t.Errorf("%q: got %q, want %s", flags, names, want)
			}
		}
		lists("bob joann ann older oldest")
		lists("bob", "-state", "done", "-limit", "1")
		lists("bob joann ann older", "-limit", "4")

		d.kvctl("jobs delete -all -yes -contains ann@example.com mails", 0, "add -state done")
		d.kvctl("jobs delete -all -state waiting mails", 2, "only a dead or finished job")
		d.kvctl("jobs delete -all -yes -state done -exact ANN@example.com mails", 0,
			"Done jobs to delete: 1.")
		d.prints("jobs delete mails "+rawqueue.ShortID(last.ID), "1\n")
		d.kvctl("jobs delete mails "+last.ID, 4, "no dead or finished job")
		lists("joann older oldest")
		d.prints("jobs delete -all -yes -state done mails", "3\n")
		lists("")
	})
}

func TestKvctlSparesJobsThatHaveChanged(t *testing.T) {
	testkit.Slow(t)
	atDesk(t, twoGroups, 2, func(d *desk, c *kvtest.Cluster) {
		n, q := c.Node(0), kvqueue.New[string]("mails", kvqueue.Options{
			Backoff: func(int) time.Duration { return time.Minute }})
		d.must(n.Transact(d.Context(), func(tx *kv.Tx) error {
			return errors.Join(q.Put(tx, "dies"), q.Put(tx, "503"), q.Put(tx, "429"))
		}))
		n.Go(func(ctx context.Context) {
			_ = q.Work(ctx, n, 3, func(_ context.Context, j *kvqueue.Job[string]) error {
				if j.Try == 1 {
					return errors.New("503")
				}
				if j.Value == "dies" {
					return kvqueue.Permanent(errors.New("503"))
				}
				return errors.New(j.Value)
			})
		})
		time.Sleep(time.Second)
		group := rawqueue.ErrorGroup("503")
		id := strings.Split(d.results("jobs", "list"), "\t")[1]
		d.kvctl("jobs show mails "+id, 0, "error group "+group)
		d.kvctl("jobs list -error 503", 2, "give -contains")
		d.typing(yesAfter(func() { time.Sleep(time.Minute) }),
			"jobs cancel -all -failing -error "+group+" mails", 0, "Jobs to cancel: 3.",
			"were left alone: 2")
		d.kvctl("jobs list mails", 0, " dead ", " 2 429 ")
	})
}
