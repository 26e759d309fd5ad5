// Package watch turns a node's log into streams of committed changes. Env lists all that it may
// touch of the node.
//
//   - watch.go, read.go, split.go: the watch of the node's own group. It reads the log.
//   - dispatcher.go: one reader of the log for all idle watches.
//   - feed.go, codec.go, commitpoint.go: a watch at a group's primary, on behalf of any node.
//   - relay.go, relays.go, subscription.go: many watches share a feed.
//   - groups.go, places.go, layout.go: the watch over all groups, which merges their feeds.
//   - follow.go: a scan and a watch, which together keep a copy up to date.
package watch
