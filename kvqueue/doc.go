// Package kvqueue is a transactional job queue, with retries, dead letters, cron schedules and fair
// scheduling between tenants.
//
// Declare a queue, and pass a [Worker] for it to [github.com/hessonite/kv/kvhost.Start]. Then
// enqueue jobs in the transactions that make them necessary:
//
//	var mails = kvqueue.New[Mail]("mails", kvqueue.Options{})
//
//	func deliver(ctx context.Context, n *kv.Node, j *kvqueue.Job[Mail]) error {
//		return send(ctx, j.Value)
//	}
//
//	h, err := kvhost.Start(ctx, kvhost.Options{Dir: "data"}, kvqueue.Worker(mails, 8, deliver))
//	if err != nil { … }
//	defer h.Close()
//
//	err = h.Node().Transact(ctx, func(tx *kv.Tx) error {
//		… // the sign-up
//		return mails.Put(tx, Mail{To: ann.Email})
//	})
//
// A job exists if and only if its transaction has committed. It runs at least once: it is retried
// after an error, and another host takes it if its own dies. What a job writes in one transaction
// with [Job.Done] happens exactly once. This package calls an attempt a try.
//
// # Calls by task
//
//   - Enqueue: [Queue.Put], and [Queue.Add] to learn the job's ID. [Delay] and [At] schedule a job,
//     and [Unique] and [Coalesce] deduplicate.
//   - Run: [Worker], or [Queue.Work] in a program without kvhost.
//   - Retries: [Options.Tries], [Options.Backoff], [Options.Timeout], [Permanent], [Snooze].
//   - Dead letters: [Queue.Dead], [Queue.Retry], [Queue.Delete].
//   - Cron: [Periodic] with a [Schedule], [Queue.RepeatTx] for each tenant, [Queue.StopRepeating].
//   - Fairness between tenants: [Lane], [Options.PerLane], [Queue.CancelLane].
//   - Inspect: [Queue.Get], [Queue.List], [Queue.Stats], [Options.KeepDone], and the dashboard
//     [github.com/hessonite/kv/kvhttp.Jobs].
//   - Intervene: [Queue.Cancel], [Queue.RunNow], [Queue.Pause].
//
// # Warnings in the status
//
// kvctl status and the cluster's status page warn:
//
//   - when a job has failed three times, or 100 jobs are failing;
//   - when a job is overdue, or a queue is paused or has no consumer;
//   - when a job waits because no running consumer knows one of its fields;
//   - for a day after a job has died, unless you retry or delete it;
//   - for a day after the last process has stopped that declares a schedule of [Periodic];
//   - for an hour after a handler has panicked;
//   - when a job has been due for a minute, although a worker is free and its lane has room.
//
// # How it works
//
// A waiting job is a key that sorts by the time at which it is due. Each call of [Queue.Work] is a
// consumer. It keeps the first waiting keys in memory, and a watch keeps them up to date, so it
// does not poll. The consumers divide the jobs by a hash, so they do not compete for the first one.
// They take each other's jobs only if those are left waiting.
//
// A claim moves a job to a key that names the consumer and the claim. That key is the token which
// [Job.Done] checks. A consumer has one lease for all its jobs: a key that expires unless it is
// renewed. When it has expired, any other consumer moves the jobs back.
//
// The jobs of a lane wait apart. Consumers know only the run queue, which has an entry for each
// lane with a job to start. They dequeue a batch of the first lane's jobs, and move its entry to
// the end.
//
// The manual has a [guide to jobs] and their [stored format].
//
// [guide to jobs]: https://github.com/hessonite/kv/blob/main/docs/jobs.md
// [stored format]: https://github.com/hessonite/kv/blob/main/docs/reference/formats.md
package kvqueue
