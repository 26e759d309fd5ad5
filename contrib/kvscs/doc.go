// Package kvscs keeps the sessions of github.com/alexedwards/scs/v2 in the cluster.
//
//	sessions := scs.New()
//	sessions.Store = kvscs.New(h.Node(), "shop")
//
// Reads are linearizable, so a logout holds on every host at once. A call waits through a failover.
// If its context has no deadline, it ends after 30 seconds at the latest.
// Once an outage is known, calls fail at once until it is over.
//
// Tokens are not stored. A session is stored under "scs/NAME#/", a hash tag, and the SHA-256 of its
// token.
package kvscs
