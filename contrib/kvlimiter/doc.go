// Package kvlimiter counts the requests of github.com/ulule/limiter/v3 in the cluster, so that a
// limit holds for all hosts together.
//
//	rate := limiter.Rate{Limit: 100, Period: time.Minute}
//	limits := limiter.New(kvlimiter.New(h.Node(), "api"), rate)
//
// The limit is exact, also in a failover. A window begins with a client's first request. A call
// waits through a failover. If its context has no deadline, it ends after 30 seconds at the latest.
// Once an outage is known, calls fail at once until it is over.
//
// A count is stored under "limiter/NAME/DIGEST". DIGEST is that of the client's key.
package kvlimiter
