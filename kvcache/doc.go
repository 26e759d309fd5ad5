// Package kvcache is a read-through cache for values that are expensive to get, such as rows of a
// database. Entries are kept in the store for all nodes. A bounded number of them is also kept in
// this process, decoded: the near entries.
//
// A caller that misses puts a claim under the key, loads, and replaces that very claim by the
// value. Callers on all nodes wait for it. Delete removes a claim as it removes a value, so a load
// that has read the old source stores nothing. A claim expires, so a loader that dies holds nobody
// up for long. A value that may be served after its TTL stays inside the claim.
//
// Entries are kv.Evictable, and a watch drops near entries that have changed.
package kvcache
