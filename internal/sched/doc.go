// Package sched measures how long a goroutine of this process waits for a processor, and stretches
// time-outs by that delay.
//
// The store shares Go's scheduler with the service that embeds it. A goroutine that computes keeps
// its processor for up to 20 ms. With 64 of them on two processors, one turn of the run queue takes
// 0.6 s. What a step costs then depends on how its goroutine is woken:
//
//   - By the network, or after a yield: it waits for a whole turn.
//   - By a channel or a timer: it runs next, unless another goroutine is woken first. Then it waits
//     for up to a turn.
//
// While the service also allocates heavily, an allocation can wait for a turn as well: the
// collector queues it behind the service's goroutines. So this package allocates nothing while it
// measures, reports and polls.
//
// A yield measures the delay, and a timer can still report it in time. Only speed and
// availability depend on these habits of the runtime. Safety never does.
package sched
