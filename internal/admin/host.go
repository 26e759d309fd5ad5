package admin

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Host is a kvhost.Host as the handler sees it.
type Host interface {
	ClusterName() string
	Nodes() []*kv.Node
	Drain(ctx context.Context, id string) error
	Undrain(ctx context.Context, id string) error
	Pause(ctx context.Context) error
	Resume(ctx context.Context) error
	SetCopies(ctx context.Context, copies int) error
	SetSpread(ctx context.Context, spread bool) error

	// CheckCopies returns why SetCopies would refuse a number.
	CheckCopies(copies int) error
	// Plan asks all hosts, and returns what they would do next if v were the view.
	Plan(ctx context.Context, v cluster.View) Plan
}

// Router is the handler as a host sees it.
type Router interface {
	// Serves reports whether the handler has a route of that name, with any method.
	Serves(name string) bool
}

// Plan is where the data is, and what the hosts will do about that.
type Plan struct {
	Loads []Load
	Steps []string
	Idle  string // why there are no steps
}

// Load is the share of a host, in bytes.
type Load struct {
	cluster.HostInfo
	Answers            bool
	Leads, Holds, Room int64
}

type hostKey struct{}

// WithHost returns the context for a request that came through a host.
func WithHost(ctx context.Context, h Host) context.Context {
	return context.WithValue(ctx, hostKey{}, h)
}

// HostOf returns the host through which a request came, or nil.
func HostOf(ctx context.Context) Host {
	h, _ := ctx.Value(hostKey{}).(Host)
	return h
}

type publicKey struct{}

// Public marks the context of a request that anybody may have sent.
func Public(ctx context.Context) context.Context {
	return context.WithValue(ctx, publicKey{}, true)
}

// IsPublic reports whether a context has the mark of Public.
func IsPublic(ctx context.Context) bool { return ctx.Value(publicKey{}) != nil }
