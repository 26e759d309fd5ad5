package storage

import "github.com/hessonite/kv/internal/storage/record"

// Foreseer is implemented by engines that apply records faster if they know some of them
// beforehand.
type Foreseer interface {
	Engine

	// Foresee announces records that are about to be applied, in one log entry or in several. It
	// changes nothing. The caller holds the locks of all shards concerned, and keeps holding them.
	// If the caller applies anything else meanwhile, the engine is slower, but not wrong.
	Foresee(recs []record.Record)
}
