package config

import "github.com/hessonite/kv/internal/storage"

const (
	// tombstoneShare: by default, tombstones may take one part in so many of the data.
	tombstoneShare = 8
	// maxTombstoneBytes ends that growth. An engine on disk indexes many of its tombstones in
	// memory, and a scan of a queue passes over them after a restart.
	maxTombstoneBytes = 256 << 20
)

// TombstoneLimit returns how many bytes of tombstones a store with these stats keeps.
func (c *Config) TombstoneLimit(s storage.Stats) int64 {
	if !c.TombstonesGrow {
		return c.TombstoneBytes
	}
	return max(c.TombstoneBytes, min((s.LiveBytes-s.MarkBytes)/tombstoneShare, maxTombstoneBytes))
}
