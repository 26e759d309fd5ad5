// Package tui draws a cluster in a terminal, for "redisserver status". It is an ordinary client of
// the servers.
package tui
