// Package conn carries forwarded requests and their answers between nodes. A Pool keeps one
// connection to each primary, and finds out when that node hangs. A Sender lets many goroutines
// share a stream. Inflight counts the requests of other nodes, so that a hand-over can wait for
// them. Each direction of a stream has a window: flow.go has that of the requests, and answers.go
// that of the answers. The package does not look into a request: package forward does.
package conn
