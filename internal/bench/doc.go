// Bench measures this library beside what one would take instead, in one run on one machine.
//
//	go run . -list                        the works that can be measured
//	go run . -what hosts,flushed -runs 5  measure, print tables, keep the figures in results.json
//	go run . -what all -scale 0.01        a hundredth of the entries: does everything work?
//	go run . -render DIR                  write plots and tables from DIR/results.json
//
// A work is done by lanes: this library, and its peers. A lane is three processes of package
// member, and several works share them. Within a run the lanes take turns, so that what else the
// machine does hits all of them alike. What is compared is the median of the runs' ratios.
package main
