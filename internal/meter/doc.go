// Package meter counts and times the requests of a node, at a cost that a cached read can bear.
package meter
