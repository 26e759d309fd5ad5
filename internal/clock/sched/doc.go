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
// While the service also allocates heavily, the collector queues allocations behind the service's
// goroutines. Each size of object can then cost a whole collection, even if a yield is quick. So a
// probe allocates as a request does. The code that reports and polls allocates nothing.
//
// A yield measures the delay, and a timer can still report it in time. Only speed and
// availability depend on these habits of the runtime. Safety never does.
package sched
