package kvcache

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/hessonite/kv"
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
	// Encode and Decode convert values for the store. Default: encoding/json. An error of Encode is
	// that of Get. What does not decode is loaded again, so V may change between releases.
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
	}
	o.TTL, o.Missing = min(o.TTL, forever), min(o.Missing, forever)
	o.MaxStale = min(cmp.Or(o.MaxStale, 5*time.Second), forever)
	o.LoadTimeout = min(cmp.Or(o.LoadTimeout, 10*time.Second), forever)
	if o.Encode == nil {
		o.Encode = func(v V) ([]byte, error) { return json.Marshal(v) }
	}
	if o.Decode == nil {
		o.Decode = func(b []byte) (V, error) {
			var v V
			err := json.Unmarshal(b, &v)
			return v, err
		}
	}
	return nil
}

func invalid(why string) error { return fmt.Errorf("kvcache: %w: %s", kv.ErrInvalid, why) }
