// Package yield lets a goroutine give up its processor, but not more often than it can afford.
// [Readers] is for callers whose reads never wait. A [Turn] is for a goroutine that collects work of
// other goroutines, to do it all at once. It lets the others run first, so that work which is nearly
// ready is included.
//
// A yield puts the caller behind every goroutine that can run. If these run only briefly, that
// costs a microsecond. Then one frame, or one write to a socket or a disk, carries many requests
// instead of one.
//
// But the application that embeds this library may have goroutines that compute. Each of them keeps
// its processor for 10 ms, until the scheduler takes it away, and the yield takes that long. So
// after a yield that took long, a Turn skips the next ones, for ten times as long.
package yield
