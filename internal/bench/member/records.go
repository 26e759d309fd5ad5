package member

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
)

// Record has a unique index of Email, and an index of Tenant and Score.
type Record struct {
	ID, Tenant, Score int
	Email, Text       string
}

// Table is a Store that keeps records.
type Table interface {
	// PutRecord adds or replaces a record, in a transaction of its own.
	PutRecord(ctx context.Context, r Record) error
	// ListRecords returns the first records of a tenant whose score is at least from.
	ListRecords(ctx context.Context, tenant, from, limit int) ([]Record, error)
}

const (
	pageSize  = 20
	perTenant = 100
	maxScore  = 1e9
	// pagesPerWrite is how many pages ListBesideWrites reads for each record that it writes.
	pagesPerWrite = 9
)

// tenant returns the tenant of the i-th record.
func tenant(i int) int { return i / perTenant }

// record returns a new value of the i-th record. The index keys that a kind of write leaves alone
// are as Load has written them.
func (c *client) record(i int, do Kind) Record {
	loaded := rand.New(rand.NewPCG(uint64(i), 0))
	score, email := loaded.IntN(maxScore), loaded.IntN(1e9)
	switch do {
	case Overwrite:
		score, email = c.rnd.IntN(maxScore), c.rnd.IntN(1e9)
	case ChangeScore:
		score = c.rnd.IntN(maxScore)
	}
	return Record{ID: i, Tenant: tenant(i), Score: score,
		Email: fmt.Sprintf("%d.%d@example.com", email, i),
		Text:  base64.StdEncoding.EncodeToString(c.value())}
}

// listRecords reads a page of the tenant of the i-th record.
func (c *client) listRecords(ctx context.Context, i int, do Kind) error {
	from := 0
	if do == ListAnywhere { // a fifth of a tenant's hundred records fills about one page
		from = c.rnd.IntN(maxScore * 4 / 5)
	} else if do == ListBesideWrites && c.rnd.IntN(pagesPerWrite+1) == 0 {
		return c.table.PutRecord(ctx, c.record(i, ChangeScore))
	}
	page, err := c.table.ListRecords(ctx, tenant(i), from, pageSize)
	if err == nil && from == 0 && len(page) < min(pageSize, c.Entries) {
		err = fmt.Errorf("a page has only %d records", len(page))
	}
	return err
}

// NoKeys is a Store without any calls on keys, to be embedded by one that has only records and
// jobs. Host 0 counts as its leader.
type NoKeys struct{ Host int }

func (NoKeys) Set(context.Context, string, []byte) error       { return errors.ErrUnsupported }
func (NoKeys) Get(context.Context, string, bool) error         { return errors.ErrUnsupported }
func (NoKeys) List(context.Context, string, bool) (int, error) { return 0, errors.ErrUnsupported }
func (NoKeys) Count(context.Context, string) error             { return errors.ErrUnsupported }
func (NoKeys) Transfer(context.Context, string, string) error  { return errors.ErrUnsupported }
func (NoKeys) Settle(context.Context, bool) error              { return nil }
func (s NoKeys) Leads() bool                                   { return s.Host == 0 }
