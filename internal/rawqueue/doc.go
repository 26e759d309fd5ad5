// Package rawqueue is the stored form of a job queue, without the Go types of its values: the keys,
// and each step that takes a job from one state to the next. Package kvqueue, kvctl and the status
// pages all go through it. docs/reference/formats.md describes the format.
//
// A job has exactly one key at a time, which says whether it waits, runs, is dead or has finished.
// Each step is a part of the caller's transaction, and goes by that transaction's time. The package
// starts no goroutine, and calls no code of the user's.
//
// No process owns a queue: all its state is in ordinary keys of the store. Each consumer watches
// the keys under j/, which hold the waiting and running jobs, the consumers' leases, and the run
// queue of the lanes.
//
// A job's hash tag is its lane, or else its ID. So it stays in one slot for life, and Get finds it
// by scanning that slot. A lane has an index for that, because all its jobs share a slot.
//
// # The life of a job
//
//	Put ──► waiting ── claim ──► running ── success ──► gone, or a record for KeepDone
//	         ▲   ▲                │   │
//	         │   └────────────────┘   └── last attempt, Permanent, fifth lost lease ──► dead
//	         │    failure, snooze, stop, lost lease                                      │
//	         └───────────────────────────────── Retry ───────────────────────────────────┘
//
// These are the steps:
//
//  1. Put writes a waiting key. Without Unique or Coalesce it reads nothing.
//  2. Each consumer has the first waiting keys in its watch cache. The consumers divide them by a
//     hash, and take another's job only after it has waited 25 ms. The cache may be stale, so it
//     only chooses: each write is a transaction that reads again.
//  3. A claim moves up to one job for each free worker to running keys. Such a key names the
//     consumer and the claim's number, and is the token of that attempt.
//  4. Settle reads the token, and moves the job on. A job with nothing attached is simply deleted.
//  5. A consumer has one lease for all its jobs. When that key has expired, the rescuer of any
//     other consumer moves the jobs back. It also returns the jobs of its own consumer's claims
//     whose answers were lost.
//
// From its second lost lease in a row, a job comes back after a random pause. That separates a job
// which ends its process from the harmless ones beside it, without idling any worker.
//
// # Lanes
//
// Consumers do not load the jobs of lanes. They load the run queue, which has one entry for each
// lane with a job to start. A dequeue claims a batch of the first lane's jobs, and moves its entry
// to the end. A lane that is empty or at PerLane has no entry.
//
// A producer, or a job that ends, only adds to the lane's ready flag, so neither conflicts with
// anybody. A consumer that sees the flag enqueues the lane, and deletes the flag if its version is
// still the same.
//
// # Schedules
//
// A schedule, called a series in the code, has one job at a time. The transaction that ends this
// run puts the next. So a schedule needs no timer, and between its runs it is one waiting job.
//
// A schedule of Periodic runs while a running process declares it: see package periodic.
// declarer.go has the steps of such a process, held.go those of a consumer, and resume.go the end
// of a hold.
//
// Each period has one run, or lies in a range of the schedule's Record, with the reason: see
// record.go and account.go. A claim reads there from when on the handler should cover the time.
//
// When only the zone changes, or the time of day of a job that runs at most once a day, each stored
// period keeps its date and gets a new instant: see dates.go. If that is later, it keeps those from
// running again which the clock now repeats. If it is earlier, the series notes the time that the
// change has jumped over, and runs those periods one after the other.
//
// # Types
//
// A consumer notes the fields of its Go type with the queue when it starts, and its ID ends with a
// hash of them. So the leases tell which types are at work. Decoding finds unknown fields in the
// same pass, and only a job that has data in one costs more:
//
//  1. If a consumer at work knows such a field, and lacks none of the job's that this one knows,
//     the job waits again for about a second. It thus only moves towards consumers that know more.
//     The worker rests for 100 ms, which bounds the writes that a backlog of such jobs causes.
//  2. If an operator has waived the job's unknown fields, the handler gets the job.
//  3. Unless the queue's history shows that the consumer's type has dropped the field, the job is
//     incompatible. It waits without using an attempt, and is marked for the status. Its pause grows
//     with its age, which bounds the writes of a backlog that waits for days.
//  4. If one deployment has dropped that field and added one that the job lacks, the attempt fails.
//     The job alone cannot tell a renaming, because it may have waited through several deployments.
//  5. Otherwise the handler gets the job.
//
// Work refuses no type. Most queues are empty at most times, and a renaming then harms nothing.
//
// # Why the promises hold
//
//   - A job exists if and only if its transaction has committed, because Put is a write of that
//     transaction.
//   - No job is lost. It has exactly one key, and each move is one transaction. A running job has a
//     lease, or is rescued.
//   - What is written with Done happens once, because Done reads and deletes the token. No other
//     claim has that key, so no clock is involved.
//   - A consumer stops before others take over. It counts its lease from before each renewal, and a
//     lease that may be lost never comes back.
//   - PerLane holds. Each dequeue reads and writes the lane's pointer, so dequeues go one after the
//     other, and each counts the running keys again.
//   - No lane is forgotten. A dequeue only peeks at the lane's jobs, but whatever it misses has set
//     the ready flag again.
//   - Coalesce misses no change. A Put that adds no job has read the waiting one, so it commits
//     before that job's claim. A key has at most two living jobs, because Retry merges too.
//   - The runs of a schedule do not overlap, because only the end of a run puts the next.
//   - No period runs twice. A series stores the ranges of periods that have run. A period keeps the
//     UTC offset with which it was planned, so a host with other zone data recognizes its local
//     time.
//   - A full store drains. Claims and endings use the store's reserve. What makes a job larger does
//     not, and neither does the record of a finished job: those writes are left out.
//
// # Finding a stall
//
// The status does not ask the consumers. The ID of each contains its number of workers and its
// PerLane, so the leases and the running keys tell who is free. If a job has been due for a minute
// and could start, the status looks again 250 ms later. It reports queue_stalled if the job still
// waits, and workers are free even when the running jobs of both looks count together.
//
// # Beside the last release
//
// Consumers of the last release share a queue with today's, and run it alone after a rollback. When
// they rewrite a job or a series, they drop the fields that they do not know. So each new field
// must be one that the job can do without. Otherwise the job needs a new kind of key, or a feature
// level. .ci/promises rollback runs both releases together.
//
// Below level 9, the key of Unique or Coalesce was stored for the whole queue, also for a job in a
// lane. Put goes by that form for as long as a job of its own lane holds it: see lanekey.go.
package rawqueue
