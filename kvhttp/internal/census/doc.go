// Package census measures the tables of package kvtable, for kvctl and for the status pages. For
// the pages it also keeps recent figures of the queues.
//
// No table keeps a count, and reading a large one to its end would hurt the service. So each
// measurement has an [Effort], and estimates what lies beyond that. Hashes spread records and
// partitions evenly over the slots, so the first slots are a fair sample of a table.
package census
