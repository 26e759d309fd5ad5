// Package pins counts the short reads of a database without a lock. The writer learns from it when
// Badger may discard old versions.
package pins
