package diagnose

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

const (
	// queuesTimeout bounds how long a status reads queues. It judges those that it has read by
	// then.
	queuesTimeout = time.Second
	// triesToWorry keeps a job that fails once or twice out of the status, unless there are
	// jobsToWorry of them. Behind a backlog, no job may get to its third try for a long time.
	triesToWorry, jobsToWorry = 3, 100
	// secondLook is how long the status waits before it confirms that a queue is stalled.
	secondLook = 250 * time.Millisecond
)

// SurveyWithQueues is Survey, and also tells of job queues that are in trouble, and of the checks
// of tables.
func SurveyWithQueues(ctx context.Context, n *kv.Node) (report.ClusterReport, error) {
	r, _, err := SurveyForPage(ctx, n)
	return r, err
}

// SurveyForPage is SurveyWithQueues, and also returns what it has read of the queues.
func SurveyForPage(
	ctx context.Context, n *kv.Node,
) (report.ClusterReport, []rawqueue.Trouble, error) {
	return surveyAll(ctx, n, false)
}

// SurveyForOperator is SurveyWithQueues for a caller who may read all keys and values.
func SurveyForOperator(ctx context.Context, n *kv.Node) (report.ClusterReport, error) {
	r, _, err := surveyAll(ctx, n, true)
	return r, err
}

func surveyAll(
	ctx context.Context, n *kv.Node, showsData bool,
) (report.ClusterReport, []rawqueue.Trouble, error) {
	found, err := hook.NodeOf(n).Survey(ctx)
	if err != nil {
		return report.ClusterReport{}, nil, err
	}
	c := newReportBuilder(found)
	c.showsData = showsData
	if s := n.Status(); s.Worker {
		c.ownLoad = s.Overload
	}
	c.longTexts = readLongTexts(ctx, n, found)
	if mayScan(found, rawqueue.UseOf(n).Load()) {
		c.queues = readQueues(ctx, n)
		confirmStalls(ctx, n, c.queues)
	}
	if mayScan(found, format.UseOf(n).Load()) {
		c.tables = readTables(ctx, n)
	}
	return c.build(), c.queues, nil
}

// mayScan reports whether all groups can be read, and that builds no index only for the status.
func mayScan(found survey.Result, isInUse bool) bool {
	for _, g := range found.View.Groups {
		a := found.Answers[g.Primary.Node]
		if !g.Slots.Minus(a.Reads).IsEmpty() || !isInUse && a.Index != kv.IndexReady.String() {
			return false
		}
	}
	return found.View.Unowned().IsEmpty()
}

// readQueues stops at an error. Other problems tell why a store cannot be read.
func readQueues(ctx context.Context, n *kv.Node) (found []rawqueue.Trouble) {
	ctx, cancel := WithTimeout(ctx, n, queuesTimeout)
	defer cancel()
	for q, err := range rawqueue.All(n.Reader(ctx)) {
		var t rawqueue.Trouble
		if err == nil {
			t, err = q.Trouble(ctx, n)
		}
		if err != nil {
			break
		}
		found = append(found, t)
	}
	return found
}

// confirmStalls looks once more at the queues that seem stalled, because a busy consumer also has
// free workers for a moment. It drops each stall that it cannot confirm.
func confirmStalls(ctx context.Context, n *kv.Node, queues []rawqueue.Trouble) {
	ctx, cancel := WithTimeout(ctx, n, secondLook+queuesTimeout)
	defer cancel()
	pause := sync.OnceFunc(func() {
		select {
		case <-time.After(secondLook):
		case <-ctx.Done():
		}
	})
	for i, t := range queues {
		if t.Stall.Free > 0 {
			pause()
			queues[i].Stall = t.Queue.ConfirmStall(ctx, n, t.Stall)
		}
	}
}

// checkQueues only warns, so that failing jobs hold up no rolling restart. It shows no values and
// no errors, because those are the users' data.
func (c *reportBuilder) checkQueues() {
	if slices.ContainsFunc(c.queues, func(t rawqueue.Trouble) bool { return t.AllPaused }) {
		c.problem(report.VerdictWatch, "queue_paused").
			says("All jobs are paused, because this data was restored or started as a copy.").
			advises("Its jobs would do again what they do in the original, such as sending mail. " +
				"When they may run here:").
			run("jobs resume -all")
	}
	for _, t := range c.queues {
		name := t.Queue.Name()
		arg := cluster.NodeID(name)
		if t.Tries >= triesToWorry || t.Failing >= jobsToWorry {
			c.problem(report.VerdictWatch, "jobs_failing").
				says("The queue %s has %s, with %d failed attempts for the worst.", name,
					words.Count(t.Failing, "failing job"), t.Tries).
				advises("The queue goes on trying. Look at the errors:").
				run("jobs list -failing", arg)
		}
		if t.Died > 0 {
			c.problem(report.VerdictWatch, "jobs_dead").
				says("The queue %s has %s from the last 24 hours.", name,
					words.Count(t.Died, "dead job")).
				advises("A dead job runs no more until you retry it. Look at the errors, and then "+
					"retry or delete the jobs:").
				run("jobs list -state dead", arg)
		}
		if t.Panicked > 0 {
			c.problem(report.VerdictWatch, "jobs_panicked").
				says("The handler of the queue %s has panicked for %s in the last hour.", name,
					words.Count(t.Panicked, "job")).
				advises("The log of its host names the line. A job that has not succeeded since "+
					"has the stack in its error:").
				run("jobs list -failing", arg)
		}
		if t.Overdue > 0 {
			c.problem(report.VerdictWatch, "jobs_overdue").
				says("The queue %s has %s.", name, words.Count(t.Overdue, "overdue job")).
				advises("A handler still runs after the queue's Timeout, or after an hour if it has "+
					"none. If it hangs, restart its host, which names the job in its log. If it "+
					"needs that long, set a longer Timeout. To see the running jobs:").
				run("jobs list -state running", arg)
		}
		if t.Incompatible > 0 {
			c.problem(report.VerdictWatch, "jobs_incompatible").
				says("The queue %s has %s with fields that no running consumer knows, such as %q.",
					name, words.Count(t.Incompatible, "waiting job"), t.UnknownFields).
				advises("Deploy a consumer that knows the fields, and the jobs run within five "+
					"minutes. If they may run without the fields, list those in "+
					"kvqueue.Options.Dropped, or give the jobs' IDs to kvctl jobs run. To see "+
					"what waits:").
				run("jobs list -state waiting -limit 10", arg)
		}
		if len(t.Held) > 0 {
			c.tellHeld(name, t.Held)
		}
		if t.AllPaused {
			continue
		}
		if t.Paused {
			c.problem(report.VerdictWatch, "queue_paused").
				says("The queue %s is paused, so none of its jobs starts.", name).
				advises("When its jobs may run again:").run("jobs resume", arg)
		} else if t.Consumers == 0 && t.OldestDue > rawqueue.LongWait {
			c.problem(report.VerdictWatch, "queue_unserved").
				says("The queue %s has no consumer, and a job has been due for %s.", name,
					words.Duration(t.OldestDue.Seconds())).
				advises("See that a host calls Work on it. To see what waits:").
				run("jobs list -limit 10", arg)
		} else if t.Stall.Free > 0 {
			c.problem(report.VerdictWatch, "queue_stalled").
				says("The queue %s has %s, but a job has been due for %s.", name,
					words.Count(t.Stall.Free, "free worker"),
					words.Duration(t.Stall.Waited.Seconds())).
				advises("Its consumers may be stopping, too old for the job, or unable to write. "+
					"Read their logs, and restart them. To see what waits:").
				run("jobs list -state waiting -limit 10", arg)
		}
	}
}

// tellHeld names one of the schedules. Those of Periodic have their names from the program.
func (c *reportBuilder) tellHeld(queue string, held []rawqueue.Series) {
	others := ""
	if len(held) > 1 {
		others = fmt.Sprintf(" The queue has %s in all.", words.Count(len(held), "held schedule"))
	}
	c.problem(report.VerdictWatch, "schedule_held").
		says("The schedule %.100q of the queue %s is held, because no running process declares it.%s",
			held[0].Name.Text(), queue, others).
		advises("If a release has removed or renamed it, do nothing: this warning ends after a " +
			"day. Otherwise start the service that declares it, which resumes it. A program that " +
			"stores a schedule and exits must use Repeat in place of Periodic.")
}
