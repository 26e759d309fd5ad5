//go:build heavy

package txnsim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	kv "github.com/hessonite/kv"
)

const (
	seatPrefix = "seat/"
	seats      = 3
)

// phantoms takes a seat only while one is free, and gives one up only while all are taken. Each
// taker has a new key, so only the ranges of the scans keep two of them apart.
type phantoms struct{ first []string }

func newPhantoms(r *rand.Rand) *phantoms {
	p := &phantoms{}
	for range seats - 1 {
		p.first = append(p.first, newSeat(r))
	}
	return p
}

func newSeat(r *rand.Rand) string { return fmt.Sprint(seatPrefix, r.Uint64()) }

func (p *phantoms) keys() []string { return nil }

func (p *phantoms) prepare(tx *kv.Tx) {
	for _, key := range p.first {
		tx.Set([]byte(key), nil)
	}
}

func (p *phantoms) step(c *client) {
	if c.r.IntN(3) == 0 {
		c.view(seatPrefix, func(what string, tx *kv.ReadTx) error {
			_, err := p.taken(c, what, tx)
			return err
		})
		return
	}
	c.transact(func(tx *kv.Tx) error {
		taken, err := p.taken(c, "Transact", &tx.ReadTx)
		switch {
		case err != nil:
		case len(taken) < seats:
			tx.Set([]byte(newSeat(c.r)), nil)
		default:
			tx.Delete([]byte(pick(c.r, taken...)))
		}
		return err
	})
}

func (p *phantoms) taken(c *client, what string, tx *kv.ReadTx) ([]string, error) {
	all, err := c.scan(tx, seatPrefix, true)
	taken := slices.Sorted(maps.Keys(all))
	if err == nil && len(taken) != seats && len(taken) != seats-1 {
		c.w.fail("%s on %s finds %d of %d seats taken: %v", what, c.p.id, len(taken), seats, taken)
	}
	return taken, err
}

func (p *phantoms) finish(c *client) error {
	return c.p.ReadTransact(c.ctx, func(tx *kv.ReadTx) error {
		_, err := p.taken(c, "the last read", tx)
		return err
	})
}
