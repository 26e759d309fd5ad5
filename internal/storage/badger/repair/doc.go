// Package repair removes the damaged blocks from the tables of a closed database.
//
// It first undoes the compactions that have merged a damaged table, because their results may be
// missing any of its keys (undo.go). The engine has kept their inputs. It then writes each damaged
// table again, with its sound blocks.
//
// A lost block may have overwritten or deleted a key, whose older value must not return. The
// table's index says between which keys the block lay, and its Bloom filter which keys the table
// may have had. Each older version of such a key gets a deletion marker in place of the block
// (loss.go). The filter is wrong for about one key in a hundred, so a few sound keys may be deleted
// too.
//
// It refuses a database if it cannot make that promise: if the index of a table is damaged, if an
// input of a compaction is gone, or if a block may have held one of the engine's own records.
package repair
