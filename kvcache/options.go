package kvcache

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// Options configure a Cache. Prefix and TTL are required.
type Options[V any] struct {
	// Prefix begins the cache's keys in the store. Nothing else may write under it.
	Prefix string
	// TTL is how long a loaded value is kept.
	TTL time.Duration
	// Missing is how long a load's kv.ErrNotFound is kept. 0: not at all.
	Missing time.Duration
	// Near is how many entries are kept in this process, decoded. 0: none.
	Near int
	// MaxStale is how old a near entry may be if changes cannot be heard. An older one is read from
	// the store again. Default: 5 s.
	MaxStale time.Duration
	// LoadTimeout limits one load. After that, another node loads. Default: 10 s.
	LoadTimeout time.Duration

	// StaleWhileRevalidate is for how long after its TTL Get returns a value at once, while one
	// node loads the new one. Such a load goes on after its Get has returned, and nobody sees its
	// error.
	//
	// StaleIfError is for how long after its TTL Get returns a value in place of the error of a
	// load. kv.ErrNotFound is an answer and no error: it removes the old value.
	//
	// Old values are only in the store, so Delete removes them too, and none is served while the
	// store does not answer.
	StaleWhileRevalidate time.Duration
	StaleIfError         time.Duration

	// Encode and Decode convert values for the store. An error of Encode is that of Get. What does
	// not decode is loaded again.
	//
	// The default is encoding/json. If neither is set, a hit returns what was loaded:
	//
	//   - Get fails with kv.ErrInvalid for a value that would come back changed: an unexported
	//     field that is set, an int in an any, a string that is no UTF-8. A type with MarshalJSON
	//     or MarshalText decides itself what it keeps.
	//   - A field with the tag `json:"-"` also needs `kv:"-"`, which says that a hit may return it
	//     empty. Otherwise New fails, or for a type of another module, a Get that would lose data.
	//   - An entry that was written for other fields is loaded again, so V may change between
	//     releases.
	Encode func(V) ([]byte, error)
	Decode func([]byte) (V, error)
}

// forever replaces longer durations, so that adding one to the time cannot overflow.
const forever = 100 * 365 * 24 * time.Hour

// complete checks the options and fills in the defaults.
func (o *Options[V]) complete() error {
	switch {
	case o.Prefix == "" || len(o.Prefix) > kv.MaxKeySize:
		return invalid("Prefix is required, and must fit into a key")
	case o.TTL <= 0:
		return invalid("TTL must be positive")
	case o.Missing < 0 || o.Near < 0 || o.MaxStale < 0 || o.LoadTimeout < 0:
		return invalid("Missing, Near, MaxStale and LoadTimeout must not be negative")
	case o.StaleWhileRevalidate < 0 || o.StaleIfError < 0:
		return invalid("StaleWhileRevalidate and StaleIfError must not be negative")
	}
	if o.Encode == nil && o.Decode == nil {
		if err := jsonvalue.CheckTags(reflect.TypeFor[V]()); err != nil {
			return invalid(err.Error())
		}
	}
	o.TTL, o.Missing = min(o.TTL, forever), min(o.Missing, forever)
	o.MaxStale = min(cmp.Or(o.MaxStale, 5*time.Second), forever)
	o.LoadTimeout = min(cmp.Or(o.LoadTimeout, 10*time.Second), forever)
	o.StaleWhileRevalidate = min(o.StaleWhileRevalidate, forever)
	o.StaleIfError = min(o.StaleIfError, forever)
	return nil
}

// grace returns how long a value is kept beyond its TTL.
func (o *Options[V]) grace() time.Duration { return max(o.StaleWhileRevalidate, o.StaleIfError) }

// storeTimeout limits a call to the store.
func (o *Options[V]) storeTimeout() time.Duration { return max(o.LoadTimeout/10, time.Second) }

func invalid(why string) error { return fmt.Errorf("kvcache: %w: %s", kv.ErrInvalid, why) }
