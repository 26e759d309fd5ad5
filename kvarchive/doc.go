// Package kvarchive keeps continuous backups of a cluster in a [Store].
//
// [Dir] is the store for a directory. Package archivetest checks other stores.
package kvarchive
