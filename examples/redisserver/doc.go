// Redisserver is a server with the protocol of Redis and Redis Cluster that embeds one node of the
// library: existing clients, redis-cli and redis-benchmark drive it. README.md beside this file
// tells how to start one or several, and where a command differs on purpose.
//
// This package has the flags (main.go, config.go); the node and its parts, opened and closed in
// order (server.go, voters.go); connections and the table of commands (client.go, table.go); the
// commands by kind (strings.go, set.go, counters.go, expire.go, keys.go, scan.go, cluster*.go,
// replication.go, info*.go, …); and transactions (multi*.go, draft.go, cell.go).
//
// The packages in internal know no command: resp is the protocol, peers knows the other servers,
// glob matches patterns, and tui draws the cluster for "redisserver status".
package main
