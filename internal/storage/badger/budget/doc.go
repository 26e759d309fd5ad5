// Package budget divides the memory of a host among its disk engines.
//
// Of a budget, the databases plan with a half, the cache of entries with an eighth, and the state
// caches with another eighth. The rest is for logs, requests and the garbage collector.
//
// Most of what a database takes are Badger's buffers for building tables. Each has twice the size
// of a table, a compaction needs about ten, and a pool keeps eight. A buffer that once was too
// small stays three times as large. So under a tight budget the tables of all levels have one size,
// and a memtable fits into one buffer. The heap then does not grow with the data.
package budget
