// Package data carries out kvctl's reads and writes of keys on a node. It knows nothing of HTTP, or
// of who may ask. Package internal/admin defines the messages.
package data
