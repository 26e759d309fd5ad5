package cluster

import (
	"errors"
	"fmt"
	"time"
)

// Options are the settings that all coordinators share. The zero value selects the defaults.
type Options struct {
	// Lease is how long a lease lasts, on the holder's clock, from just before it asked. A shorter
	// lease makes failovers faster and costs more heartbeats: each node sends about three per
	// lease. Default: DefaultLease. At least MinLease, at most MaxLease.
	Lease time.Duration
	// Drift is the most by which the coordinator's clock may run faster than a holder's, as a
	// ratio. After its last grant the coordinator waits Lease × (1 + Drift). If clocks differ by
	// more, two primaries may serve at the same time. Default: 0.05.
	Drift float64
	// Grace is how long a failover waits for the remaining members in sync, once the old lease is
	// over and at least one member has answered. It does not wait for members that have been silent
	// for a lease. Default: half a lease.
	Grace time.Duration
	// AutoFailover starts a failover when the primary of a group is gone, or lets its lease expire
	// and does not ask for another, provided that another member in sync is alive. Without it, an
	// operator starts failovers. A primary that restarts with its data gets its new epoch in either
	// case.
	AutoFailover bool
}

// ForLAN returns Options for nodes in one network: the defaults, written out, with automatic
// failover switched on.
func ForLAN() Options {
	return Options{Lease: DefaultLease, Drift: defaultDrift, Grace: DefaultLease / 2, AutoFailover: true}
}

// ForTests returns Options with fast automatic failover. On a busy machine, primaries can lose
// their leases with these settings.
func ForTests() Options {
	return Options{Lease: 200 * time.Millisecond, Drift: defaultDrift, Grace: 50 * time.Millisecond, AutoFailover: true}
}

// Defaults and limits of Options.
const (
	DefaultLease = time.Second
	defaultDrift = 0.05
	MinLease     = time.Millisecond
	MaxLease     = time.Hour
)

// Validate returns all faults at once. Each matches ErrInvalid.
func (o Options) Validate() error {
	var faults []error
	if o.Lease != 0 && (o.Lease < MinLease || o.Lease > MaxLease) {
		faults = append(faults, fmt.Errorf("%w: lease of %v; choose %v to %v", ErrInvalid, o.Lease, MinLease, MaxLease))
	}
	if !(o.Drift >= 0 && o.Drift <= 1) {
		faults = append(faults, fmt.Errorf("%w: clock drift of %v; choose a ratio from 0 to 1, such as 0.05", ErrInvalid, o.Drift))
	}
	if o.Grace < 0 || o.Grace > MaxLease {
		faults = append(faults, fmt.Errorf("%w: grace of %v; choose 0 (half a lease) to %v", ErrInvalid, o.Grace, MaxLease))
	}
	return errors.Join(faults...)
}

// withDefaults replaces zero fields by their defaults.
func (o Options) withDefaults() Options {
	if o.Lease == 0 {
		o.Lease = DefaultLease
	}
	if o.Drift == 0 {
		o.Drift = defaultDrift
	}
	if o.Grace == 0 {
		o.Grace = o.Lease / 2
	}
	return o
}

// wait returns how long a node or lease counts as alive after its last sign of life.
func (o Options) wait() time.Duration { return o.drifted(o.Lease) }

// drifted returns how long d on a holder's clock may take on the coordinator's.
func (o Options) drifted(d time.Duration) time.Duration {
	return d + time.Duration(float64(d)*o.Drift)
}

// Option changes a setting of NewMemory.
type Option func(*memoryOptions)

// OptionsOf returns the Options that NewMemory would get from opts, before defaults are filled in.
// It is for code that puts another coordinator in the place of NewMemory's.
func OptionsOf(opts ...Option) Options {
	var o memoryOptions
	for _, f := range opts {
		f(&o)
	}
	return o.Options
}

// WithOptions sets all Options at once.
func WithOptions(all Options) Option { return func(o *memoryOptions) { o.Options = all } }

// WithLease sets Options.Lease.
func WithLease(d time.Duration) Option { return func(o *memoryOptions) { o.Lease = d } }

// WithDrift sets Options.Drift, a ratio.
func WithDrift(ratio float64) Option { return func(o *memoryOptions) { o.Drift = ratio } }

// WithGrace sets Options.Grace.
func WithGrace(d time.Duration) Option { return func(o *memoryOptions) { o.Grace = d } }

// WithAutoFailover sets Options.AutoFailover.
func WithAutoFailover(on bool) Option { return func(o *memoryOptions) { o.AutoFailover = on } }
