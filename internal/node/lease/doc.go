// Package lease sends a node's heartbeats, and holds the lease without which a primary does not
// serve.
package lease
