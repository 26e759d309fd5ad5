// Package kvhttprate counts the requests of github.com/go-chi/httprate in the cluster, so that a
// limit holds for all hosts together.
//
//	counter := httprate.WithLimitCounter(kvhttprate.New(h.Node(), "api"))
//	handler = httprate.LimitBy(100, time.Minute, client, counter)(handler)
//
// httprate reads a count and then raises it, under a mutex of its process. So each further host may
// let one request too many pass, and a limiter handles one request at a time.
//
// A call waits through a failover, and ends after 30 seconds at the latest.
// Once an outage is known, calls fail at once until it is over.
//
// A count is stored under "httprate/NAME/{DIGEST}/LENGTH/START". DIGEST is that of the client's
// key. The length and the Unix time of the window's start are in nanoseconds.
package kvhttprate
