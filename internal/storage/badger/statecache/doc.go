// Package statecache remembers what the keys of the disk engine hold: the size and expiry of an
// entry, or the size and LSN of a tombstone. So a write learns what it replaces without a lookup in
// the database, which would search its memtables and several tables.
//
// A key takes 16 bytes, and 8 more if entries expire or are deleted. Keys are told apart by 104
// bits of hashes, whose seeds are random and secret.
//
// While the cache has all keys it is complete, and also knows that a key is absent. That ends when
// it has to displace a key, or is cleared. A pass over all keys makes it complete again.
package statecache
