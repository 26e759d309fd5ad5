package main

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvcache"
)

// Database is the source. Price returns kv.ErrNotFound for an unknown product.
type Database interface {
	Price(ctx context.Context, product string) (int, error)
	SetPrice(ctx context.Context, product string, cents int) error
}

// Prices is a Database with a cache in front of it. Close it before the node.
type Prices struct {
	db    Database
	cache *kvcache.Cache[int]
}

// NewPrices keeps prices in the store, and up to 10,000 of them in this process too.
func NewPrices(n *kv.Node, db Database) (Prices, error) {
	cache, err := kvcache.New(n, kvcache.Options[int]{
		Prefix: "price/", TTL: 10 * time.Minute, Missing: time.Minute, Near: 10_000,
	})
	return Prices{db, cache}, err
}

func (p Prices) Close() error { return p.cache.Close() }

// Price asks the database once for all callers on all nodes.
func (p Prices) Price(ctx context.Context, product string) (int, error) {
	return p.cache.Get(ctx, product, func(ctx context.Context) (int, error) {
		return p.db.Price(ctx, product)
	})
}

// SetPrice changes the database first. The other way round, a reader could cache the old price.
func (p Prices) SetPrice(ctx context.Context, product string, cents int) error {
	dbErr := p.db.SetPrice(ctx, product, cents)
	// The price may have changed even if the database reports an error, or the caller has left.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	return errors.Join(dbErr, p.cache.Delete(ctx, product))
}
