package config

import "github.com/hessonite/kv/internal/storage"

// NeededShare limits the tombstones of a cache to one part in so many of its capacity, while a sync
// needs them or a replica has not confirmed them.
const NeededShare = 4

// Cache returns the engine if it has a limit and can evict.
func (c *Config) Cache() (storage.Evicter, bool) {
	e, ok := c.Engine.(storage.Evicter)
	return e, ok && e.Budget().Limit() != 0
}

// Evicts reports whether the engine has a limit, and has seen an evictable entry.
func (c *Config) Evicts() bool {
	e, ok := c.Cache()
	return ok && e.Budget().Caches()
}
