// Package kvqueue is a queue of background jobs that lives in the store, and joins its
// transactions.
//
//	var mails = kvqueue.New[Mail]("mails", kvqueue.Options{})
//
//	err := n.Transact(ctx, func(tx *kv.Tx) error {
//		… // the sign-up
//		return mails.Put(tx, Mail{To: ann.Email})
//	})
//
//	err = mails.Work(ctx, n, 8, func(ctx context.Context, j *kvqueue.Job[Mail]) error {
//		return send(ctx, j.Value)
//	})
//
// A job exists if and only if its transaction has committed. It runs at least once: after an error
// it runs again, and so it does on another host if its own dies. What a job writes in one
// transaction with Job.Done happens exactly once. A job that has used up its tries is dead, and
// waits for an operator.
//
// # How it works
//
// A waiting job is a key that sorts by the time at which it is due. Each call of Work is a
// consumer. It keeps the first waiting keys in memory, and a watch keeps them up to date, so it
// does not poll. The consumers divide the jobs by a hash, so they do not fight over the first one.
// They take each other's jobs only if those are left waiting.
//
// A claim moves a job to a key that names the consumer and the claim. That key is the token which
// Done checks. A consumer has one lease for all its jobs: a key that expires unless it is renewed.
// When it has expired, any other consumer moves the jobs back.
//
// The jobs of a lane wait apart. Consumers know only the run queue, which has an entry for each
// lane with a job to start. They dequeue a batch of the first lane's jobs, and move its entry to
// the end.
//
// docs/jobs.md is the guide, docs/internals/jobs.md says why the promises hold, and
// docs/reference/formats.md has the stored format.
package kvqueue
