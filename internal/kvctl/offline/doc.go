// Package offline answers queries from a backup or from the directory of a stopped process, and
// changes nothing there.
//
// Both hold records in the order of their shards, and a later record of a key replaces an earlier
// one. So the package reads all records once, and sorts those that the query covers. What does not
// fit into memory goes to a temporary file.
package offline
