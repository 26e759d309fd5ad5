package member

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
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
	// ListRecords returns the records of a tenant with the lowest scores.
	ListRecords(ctx context.Context, tenant, limit int) ([]Record, error)
}

const recordsPerTenant, pageSize = 100, 20

// record returns a new value of the i-th record. Both its index keys change.
func (c *client) record(i int) Record {
	return Record{ID: i, Tenant: i / recordsPerTenant, Score: c.rnd.IntN(1e9),
		Email: fmt.Sprintf("%d.%d@example.com", c.rnd.IntN(1e9), i),
		Text:  base64.StdEncoding.EncodeToString(c.value())}
}

func (c *client) listRecords(ctx context.Context, i int) error {
	page, err := c.store.(Table).ListRecords(ctx, i/recordsPerTenant, pageSize)
	if err == nil && len(page) < min(pageSize, c.Entries) {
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
