package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// Tenant is a customer of the service. The IDs of all its records begin with its own.
type Tenant struct{ ID, Name string }

// lane lets a tenant's deliveries take turns with those of others, and shows operators whose they
// are. The size of a lane is limited, so the ID takes the place of the end of a long name.
func (t Tenant) lane() kvqueue.PutOption {
	if len(t.Name) > 40 {
		return kvqueue.Lane(strings.ToValidUTF8(t.Name[:30], "") + " " + t.ID)
	}
	return kvqueue.Lane(t.Name)
}

// Endpoint is where a tenant wants its events. This is version 1 of the record.
type Endpoint struct {
	Tenant, ID, Name, URL string
	Status                string // active or paused
}

// Event is something that a tenant's endpoints are told of.
type Event struct {
	Tenant, ID string
	Body       json.RawMessage
	Made       time.Time
}

// Address names a delivery. It is also the job that makes it.
type Address struct{ Tenant, Event, Endpoint string }

// Delivery is one event on its way to one endpoint.
type Delivery struct {
	Address
	Status string // pending, delivered, dead or cancelled
	Tries  int
	Error  string `json:",omitempty"`
	Made   time.Time
}

// Attempt is one request to an endpoint.
type Attempt struct {
	Address
	Try     int
	Outcome string    // delivered or failed
	Bytes   int       // of the event's body
	Made    time.Time // of the delivery, so that both are deleted in the same night
}

// Chore is a job that deletes: all that a tenant had, or with no tenant all that is old.
type Chore struct{ Tenant string }

type key = kvtable.Key

var k = kvtable.K

func (a Address) key() key { return k(a.Tenant, a.Event, a.Endpoint) }

// These tables have records from before there were partitioned tables, and a table cannot change
// its layout. A new service would partition them too, as it does attempts.
var (
	tenants       = kvtable.New("tenants", func(t Tenant) key { return k(t.ID) })
	tenantsByName = tenants.Unique("name", func(t Tenant) key { return k(t.Name) })

	endpoints = kvtable.New("endpoints", func(e Endpoint) key { return k(e.Tenant, e.ID) },
		kvtable.Options[Endpoint]{Version: 1, Upgrade: upgradeEndpoint})
	endpointsByName = endpoints.Unique("name", func(e Endpoint) key {
		return k(e.Tenant, e.Name)
	})
	endpointsByStatus = endpoints.Index("status", func(e Endpoint) key {
		return k(e.Tenant, e.Status)
	})

	events      = kvtable.New("events", func(e Event) key { return k(e.Tenant, e.ID) })
	eventsByAge = events.Index("age", func(e Event) key { return k(e.Made) })

	deliveries         = kvtable.New("deliveries", Delivery.key)
	deliveriesByAge    = deliveries.Index("age", func(d Delivery) key { return k(d.Made) })
	deliveriesByStatus = deliveries.Index("status", func(d Delivery) key {
		return k(d.Tenant, d.Status, d.Made)
	})
	deliveriesByTime = deliveries.Index("time", func(d Delivery) key { return k(d.Tenant, d.Made) })
	// A search takes only so many words, and a tenant can make an error as long as it likes.
	deliveryWords = kvtable.NewSearch("words", deliveries, func(d Delivery) (key, string) {
		return k(d.Tenant), fmt.Sprintf("%.200s %.500s", d.Event, d.Error)
	})
)

// All attempts of a tenant lie in one group, together with their sums.
var (
	attempts = kvtable.New("attempts", func(a Attempt) key {
		return k(a.Tenant, a.Event, a.Endpoint, a.Try)
	}, kvtable.Options[Attempt]{Partitioned: true})
	attemptsByAge = attempts.Index("age", func(a Attempt) key { return k(a.Made) })
	traffic       = attempts.Sum("traffic", func(a Attempt) (key, int64) {
		return k(a.Tenant, a.Endpoint, a.Outcome), int64(a.Bytes)
	})
)

var (
	outbox = kvqueue.New[Address]("outbox", kvqueue.Options{Tries: 8, Timeout: time.Minute})
	chores = kvqueue.New[Chore]("chores", kvqueue.Options{})
)

// upgradeEndpoint reads version 0, which had a flag in place of the status.
func upgradeEndpoint(_ int, data []byte) (Endpoint, error) {
	var old struct {
		Endpoint
		Paused bool
	}
	err := json.Unmarshal(data, &old)
	old.Status = "active"
	if old.Paused {
		old.Status = "paused"
	}
	return old.Endpoint, err
}

// parts is what every host prepares and runs.
func parts(post sender) []kv.Part {
	nightly := kvqueue.Schedule{Every: 24 * time.Hour, Offset: 3 * time.Hour}
	return []kv.Part{tenants, endpoints, events, deliveries, attempts,
		kvqueue.Worker(outbox, 32, post.deliver), kvqueue.Worker(chores, 1, tidy),
		kvqueue.Periodic(chores, "clean-up", nightly, Chore{})}
}

// sender sends an event to an endpoint.
type sender func(ctx context.Context, url, id string, body []byte) error

// Service answers the requests of tenants.
type Service struct{ n *kv.Node }
