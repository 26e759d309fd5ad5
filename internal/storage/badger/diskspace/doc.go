// Package diskspace follows the free space on a node's disk.
//
// A disk that is really full ends the process, because Badger writes through memory maps. So the
// engine stops long before that, in steps. These depend on the free bytes, in multiples of
// Options.MinFree:
//
//	below 2     writes are refused; deletions are accepted, and free space
//	below 1     deletions are refused, too
//	below 3/4   entries no longer expire
//	below 1/2   nothing is committed any more: a replica that applies a log is Failed
//	below 1/4   compactions wait, because they need space before they free any
package diskspace
