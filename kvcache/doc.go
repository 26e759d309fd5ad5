// Package kvcache caches what is dear to get, such as rows of a database. Entries are kept in the
// store for all nodes. A bounded number of them is also kept in this process, decoded: the near
// entries.
//
// A caller that misses puts a mark under the key, loads, and replaces that very mark by the value.
// Callers on all nodes wait for it. Delete removes a mark as it removes a value, so a load that has
// read the old source stores nothing. A mark expires, so a loader that dies holds nobody up for
// long.
//
// Entries are kv.Evictable, and a watch drops near entries that have changed. Both need feature
// level 3. Below it, entries stay for their TTL, and near ones for MaxStale.
package kvcache
