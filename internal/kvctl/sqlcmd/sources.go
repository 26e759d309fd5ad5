package sqlcmd

import (
	"context"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/backup"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/sqlengine"
)

// engineOptions says what the statement may read.
func (j *job) engineOptions(c *console.Console) (sqlengine.Options, error) {
	o := sqlengine.Options{Main: sourceOf(&j.origin, c.Clone()), Files: j.files,
		Check: j.checkTenants, Progress: progress(c)}
	for _, tenant := range j.tenancy.Tenants {
		o.Tenants = append(o.Tenants, tenant.Parts...)
	}
	if j.past == "" {
		return o, nil
	}
	past := new(data.Origin)
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	past.Define(flags)
	// -at, -timeline and -decrypt are about the past, and the flags of a connection are not.
	past.Choice = j.origin.Choice
	past.DirKeys = nil
	j.origin.Choice = backup.Choice{DirKeys: j.origin.DirKeys}
	o.Past = sourceOf(past, c.WithoutConnection())
	return o, flags.Set("backup", j.past)
}

// sourceOf returns the reads of an origin. A statement reads it twice, first for its tables and
// then for the records, but what there is to say about the origin is said once.
func sourceOf(origin *data.Origin, c *console.Console) sqlengine.Source {
	c.Errs = withoutRepeats{c.Errs, map[string]bool{}}
	return func(ctx context.Context, q admin.Query, f func(admin.Page) error) error {
		err := origin.Read(ctx, c, q, f)
		if !origin.Cut.IsZero() {
			// "1d ago" and "latest" move on, but all reads must see the same restore point.
			origin.At = origin.Cut.Format(time.RFC3339Nano)
		}
		return err
	}
}

// withoutRepeats drops each write that equals an earlier one.
type withoutRepeats struct {
	to   io.Writer
	seen map[string]bool
}

func (w withoutRepeats) Write(text []byte) (int, error) {
	if w.seen[string(text)] {
		return len(text), nil
	}
	w.seen[string(text)] = true
	return w.to.Write(text)
}

// checkTenants refuses a table whose IDs need not begin with a tenant. Unlike an export, it also
// refuses one in which no record matches: a join would take that table for empty.
func (j *job) checkTenants(t *sqlengine.Table) error {
	layout := data.TableNamed(t.Name)
	layout.Partitioned = t.Partitioned
	for _, tenant := range j.tenancy.Tenants {
		if _, belongs := j.tenancy.Match(layout.Record(tenant.Parts[0])); !belongs {
			return console.Usagef("the IDs of table %s need not begin with a tenant; if they do, add "+
				"-table %[1]s; if not, leave out -tenant, and compare _id1 in the other tables", t.Name)
		}
	}
	return nil
}

// progress returns the function that reports a long read.
func progress(c *console.Console) func(table string, records int, isWhole bool) {
	due := console.EveryFewSeconds()
	return func(table string, records int, isWhole bool) {
		if !due() {
			return
		}
		advice := ""
		if isWhole {
			advice = " (only -tenant and WHERE _id1 = … read less than all)"
		}
		fmt.Fprintf(c.Errs, "Records of %s so far: %d%s\n", console.Escape(table), records, advice)
	}
}
