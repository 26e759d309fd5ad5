package adapt

import (
	"context"
	"strconv"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Secrets stores values under texts that must not be stored, such as the tokens of sessions. Its
// methods are safe for concurrent use.
//
// Below feature level 9, such a text was a part of the key. That plain key is still read, and the
// next write moves the value to the hashed key. The plain key is never deleted needlessly, because
// that would put it into the log.
type Secrets struct {
	node *kv.Node
	gate *Gate
	tags *[cluster.NumSlots]int32
	// Plain and Hashed are what the two kinds of keys begin with.
	Plain, Hashed string
}

// NewSecrets returns the values of one user of a library.
func NewSecrets(n *kv.Node, library, name string) *Secrets {
	plain := Prefix(library, name)
	return &Secrets{n, NewGate(n), slotTags(), plain, strings.TrimSuffix(plain, "/") + "#/"}
}

// Place is where the value of a secret may be.
type Place struct {
	Plain  []byte // nil if the secret is unknown, or too long for a key
	Hashed []byte
}

// slotTags returns for each slot the lowest number whose digits hash to it. These are stored.
func slotTags() *[cluster.NumSlots]int32 {
	var tags [cluster.NumSlots]int32
	var digits []byte
	for i := int64(1<<17) - 1; i >= 0; i-- { // these numbers reach every slot
		digits = strconv.AppendInt(digits[:0], i, 10)
		tags[cluster.KeySlot(digits)] = int32(i)
	}
	return &tags
}

// PlaceOf returns the keys of a secret. A hash tag gives the hashed key the slot of the plain one,
// so each call needs only one group.
func (s *Secrets) PlaceOf(secret string) Place {
	plain := []byte(s.Plain + secret)
	tag := strconv.Itoa(int(s.tags[cluster.KeySlot(plain)]))
	if len(plain) > kv.MaxKeySize {
		plain = nil
	}
	return Place{plain, []byte(s.Hashed + "{" + tag + "}" + Digest(secret))}
}

// keys returns the keys in the order in which a value moves, so that reads in a row cannot miss it.
func (p Place) keys() [][]byte {
	if p.Plain == nil {
		return [][]byte{p.Hashed}
	}
	return [][]byte{p.Plain, p.Hashed}
}

// Get reads a value linearizably.
func (s *Secrets) Get(ctx context.Context, secret string) (value []byte, found bool, _ error) {
	p := s.PlaceOf(secret)
	err := s.gate.Read(ctx, p.Hashed, func(ctx context.Context) error {
		items, err := s.node.GetMany(ctx, p.keys(), kv.Linearizable())
		for _, it := range items {
			if it.Exists() {
				value, found = it.Value, true
			}
		}
		return err
	})
	if err != nil {
		return nil, false, err
	}
	return value, found, nil
}

// Change is a transaction on the value of one secret.
type Change struct {
	Tx *kv.Tx
	// Marked says that the mark exists which was given to Secrets.Change.
	Marked bool

	place               Place
	hasPlain, hasHashed bool
}

// Change runs f in a transaction, which has read the value. It has also read the key mark, unless
// that is nil. That key should have the hash tag of p.Hashed.
func (s *Secrets) Change(ctx context.Context, p Place, mark []byte, f func(Change)) error {
	keys := p.keys()
	hashed := len(keys) - 1
	if mark != nil {
		keys = append(keys, mark)
	}
	return s.gate.Write(ctx, p.Hashed, func(ctx context.Context) error {
		return s.node.Transact(ctx, func(tx *kv.Tx) error {
			items, err := tx.GetMany(keys)
			if err != nil {
				return err
			}
			f(Change{
				Tx:        tx,
				Marked:    mark != nil && items[hashed+1].Exists(),
				place:     p,
				hasPlain:  p.Plain != nil && items[0].Exists(),
				hasHashed: items[hashed].Exists(),
			})
			return nil
		})
	})
}

// Set sets the value.
func (c Change) Set(value []byte, opts ...kv.WriteOption) {
	c.Tx.Set(c.place.Hashed, value, opts...)
	if c.hasPlain {
		c.Tx.Delete(c.place.Plain)
	}
}

// Delete deletes the value, and reports whether there was one.
func (c Change) Delete() bool {
	if c.hasPlain {
		c.Tx.Delete(c.place.Plain)
	}
	if c.hasHashed {
		c.Tx.Delete(c.place.Hashed)
	}
	return c.hasPlain || c.hasHashed
}
