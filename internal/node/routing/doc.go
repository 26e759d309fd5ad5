// Package routing tells which node serves which slot, according to one view. It also has the sets
// of slots and shards that requests test on their way.
package routing
