// Package boltcheck verifies a bbolt file before bbolt reads it. bbolt trusts its pages: a damaged
// one can end the process, or silently undo the last transaction.
//
// Call Metas first, then Pages, then RewriteMetas. The package knows only the format of the file,
// and does not import bbolt.
package boltcheck
