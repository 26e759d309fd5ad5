// Package scancache keeps small entries that short scans have read from the disk engine.
//
// The entries of a prefix lie in different slots, so a scan looks each of them up in Badger. That
// takes three times as long as the rest of the scan.
//
// The cache is exact: it returns only what the database holds at the reader's sequence number. The
// writer reports each key before it commits a change. That removes the key, and closes the key's
// part of the cache to all who read below that commit.
//
// The cache holds at most 32 MiB of entries. Its index takes up to 20 MiB more, if the entries are
// tiny. It takes no memory before the first scan, and [Cache.Sweep] frees it after the last.
package scancache
