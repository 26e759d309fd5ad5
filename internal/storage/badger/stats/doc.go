// Package stats holds what the disk engine knows in memory about its shards: counts, sizes, LSNs,
// and small indexes of expiries and tombstones.
//
// A transaction gathers its effects in a [Delta]. The engine applies that to the [Store] when
// readers begin to see the transaction. Nothing here locks: the engine does.
package stats
