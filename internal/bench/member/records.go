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

// TenantTables is a Store with the two tables of Config.Tenants.
type TenantTables interface {
	TenantTable(partitioned bool) Table
}

const pageSize = 20

// tenant returns the tenant of the i-th record. With Tenants there are more tenants, so that they
// fall evenly on the groups.
func (c Config) tenant(i int) int {
	if c.Tenants {
		return i / 25
	}
	return i / 100
}

// record returns a new value of the i-th record. Both its index keys change.
func (c *client) record(i int) Record {
	return Record{ID: i, Tenant: c.tenant(i), Score: c.rnd.IntN(1e9),
		Email: fmt.Sprintf("%d.%d@example.com", c.rnd.IntN(1e9), i),
		Text:  base64.StdEncoding.EncodeToString(c.value())}
}

// insertRecord adds a record with a new ID to the tenant of the i-th record.
func (c *client) insertRecord(ctx context.Context, i int) error {
	r := c.record(i)
	r.ID = c.Entries + int(c.inserted.Add(1))*c.AllHosts() + c.Host
	r.Email = fmt.Sprint(r.ID, ".", r.Email) // each order draws the same numbers
	return c.table.PutRecord(ctx, r)
}

func (c *client) listRecords(ctx context.Context, i int) error {
	page, err := c.table.ListRecords(ctx, c.tenant(i), pageSize)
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
