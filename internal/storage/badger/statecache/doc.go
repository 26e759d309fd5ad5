// Package statecache remembers the size and expiry of the entries that the disk engine has written
// last. So an overwrite learns what it replaces without a lookup in the database.
package statecache
