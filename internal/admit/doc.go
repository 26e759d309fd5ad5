// Package admit is admission control: it makes requests wait where giving up costs nothing.
//
// A write that is in the log is carried out, whether or not its caller still waits. A queue of such
// writes that is longer than the callers' deadline never drains, because each of them times out and
// is sent again. So a [Limiter] stands before everything that works through bytes in order, and
// lets a request pass only while fewer bytes are in flight than its window.
//
//	Limiter              Who passes it                 Bytes are in flight until
//	a primary's log      all writes                    they are committed
//	a stream's requests  forwarded writes              the primary's receipt, one for each 8 KiB
//	a stream's answers   answers to reads above 4 KiB  the caller's receipt
//
// Writes with AckLocal pass the log's limiter too, because later writes wait until the replicas
// have them. An entry that resolves intents does not wait, because its prepare has. Answers wait
// at the node that sends them, because only that node knows their size. The read has its locks by
// then, so this works inside transactions too. An answer that does not get its turn is replaced by
// a refusal, and none waits before the caller's first receipt.
//
// Two rules explain most formulas here. A burst is no overload: requests that would all end within
// three quarters of their deadline are not refused. And under overload some requests must pass
// early enough to succeed, which a first-in, first-out queue does not achieve. The tests in
// internal/testing/overload check both in virtual time.
//
//	limiter.go  lets a request pass, makes it wait, or refuses it
//	window.go   how many bytes may be in flight, from the measured rate and latency
//	lanes.go    who passes next
//	giveup.go   when a request leaves the queue for a key early
//	seats.go    frees the worker of a forwarded request while that waits
//	record.go   counts the refused requests, for the status
//
// # The bound of each queue
//
// A request's time counts from its arrival at the primary, and the caller's node tells the primary
// of a cancellation. These are all queues on a request's way:
//
//   - Before a stream, the log, and a scan without the key index: 32,768 requests in each lane.
//     A stream also allows at most 16 MiB of unanswered writes above 4 KiB, and such scans run one
//     at a time. A request leaves when it is cancelled or near its deadline.
//   - In a stream: the window of each direction. Small answers past their deadline are dropped.
//   - For a stream's workers, of which reads and writes have 256 each: 16,384 requests or 8 MiB,
//     and then the stream waits. A request leaves when it is cancelled or has used half its time.
//   - In a [Seat], while waiting for a limiter, a key or a commit: 16,384 requests, or 64 MiB with
//     their answers, for each set of workers. Answers that wait hold a seat or a worker.
//   - For a key in the conflict table, 8,192 requests, and for the turn of an Update, 32,768. See
//     [LeavesAt].
//   - Ranges in the conflict table: 1,024, and as many in reserve. Nobody waits for them. A
//     transaction that is old, or has many ranges, runs again.
//   - Writers that a sync slows down: the window, and at most a quarter of a second of the rate.
//     Leases do not wait there.
//   - Uncommitted writes and a mass expiry: the window.
package admit
