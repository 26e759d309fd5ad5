// Package layout says how the disk engine's data looks in a Badger database: the keys and values
// of entries, and the keys in which the engine describes the database. It only encodes and decodes.
// Earlier releases have stored these formats, so they must stay readable.
package layout
