package hook

import (
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger"
)

// Set contains what a test changes in a node. The zero Set changes nothing.
type Set struct {
	Node config.Hooks
	Disk badger.Hooks
	// SetAside lets a node replace a damaged store, as it does under package kvhost.
	SetAside bool
	// Clock is the clock by which the node counts its leases.
	Clock clock.Clock
	// Engine wraps the node's engine. If the given engine implements storage.Durable, the returned
	// one must do so too.
	Engine func(storage.Engine) storage.Engine
}

// Carrier is a transport.Transport that brings a Set to the node that uses it. A standalone node
// has no transport, so its logger can be the Carrier.
type Carrier interface{ Hooks() Set }
