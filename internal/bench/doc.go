// Bench measures this library beside what one would take instead, in one run on one machine.
//
//	go run . -list                        the works that can be measured
//	go run . -what hosts,flushed -runs 5  measure, print tables, keep the figures in results.json
//	go run . -what all -scale 0.01        a hundredth of the entries: does everything work?
//	go run . -render DIR                  write plots and tables from DIR/results.json
//
// A work is done by lanes: this library, and its peers. A lane is three processes of package
// member, and several works share them. Within a run the lanes take turns, so that what else the
// machine does hits all of them alike. What is compared is the median of the runs' ratios. The
// works of the packages lone, millions and catchup need no members.
//
// # Before you optimize
//
// On two full cores, the rate follows the processor time of all three hosts. To see a small
// difference in the noise, keep both clusters running, and let them take short turns. Profiles led
// to each of the following choices, so measure before you change one.
//
//   - Goroutines that are about to send, append or commit get their turn first (package yield). So
//     one frame or commit carries the work of many.
//     A lone writer shares nothing: its commit and flush take over a quarter of an update.
//   - Readers do not poll their socket before they sleep. While a goroutine polls, Go does not look
//     at the service's own sockets on that processor.
//   - Memtables have at most 12 MiB, so that nine copies fit on a small host. The price is more
//     compactions.
//   - Only values from 1 KiB on go to the value log. A lower threshold would spare compactions, but
//     changes what is stored.
//   - Only the journal is flushed. It is filled with zeros ahead of its frames, so that a flush
//     seldom has to note a new length of the file.
//   - A store in memory tolerates 40 % of dead bytes while it is written. A lower limit would move
//     more bytes for each write.
//   - A sync cannot reuse the memory of the old data, which the replica keeps until the install. It
//     is not slowed down much for the sake of writers, because the group lacks a copy meanwhile.
//   - One goroutine applies the log on a replica, so that readers always see a prefix.
package main
