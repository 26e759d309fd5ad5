// Package kvfiber is a storage for the middleware of github.com/gofiber/fiber, v2 and v3.
//
//	app.Use(session.New(session.Config{Storage: kvfiber.Sessions(h.Node(), "sessions")}))
//
// Reads are linearizable. A call waits through a failover. If its context has no deadline, it ends
// after 30 seconds at the latest. Once an outage is known, calls fail at once until it is over.
//
// Fiber's keys are session IDs and CSRF tokens, so they are not stored. A value is stored under
// "fiber/NAME#/", a hash tag, and the SHA-256 of its key.
package kvfiber
