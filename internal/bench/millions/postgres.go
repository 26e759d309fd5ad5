package millions

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/bench/postgres"
)

// In single-user mode, each line is a statement.
const schema = "create table orders (tenant text, id text, customer text, state text, " +
	"created timestamptz, cents bigint, note text, primary key (tenant, id))\n" +
	"create index on orders (tenant, created)\n" +
	"create index on orders (tenant, customer)"

// Postgres measures the tasks that PostgreSQL has. It keeps no sum, and serves no requests.
func Postgres(ctx context.Context, c Config) error {
	programs, err := postgres.Find()
	if err != nil {
		return err
	}
	dir := filepath.Join(c.Dir, "postgres")
	if err := postgres.MakeDir(dir); err != nil {
		return err
	}
	if err := programs.Init(dir); err != nil {
		return err
	}
	if err := writeRows(filepath.Join(dir, "rows"), c.Records); err != nil {
		return err
	}
	for _, step := range []struct {
		task    string // empty if it is not measured
		records int
		sql     string
	}{
		{"", 0, schema},
		{Load, c.Records, "copy orders from 'rows'"},
		{"", 0, "vacuum analyze orders"},
		{Scan, c.Records, "copy orders to '/dev/null'"},
		{Delete, c.Records / 10,
			"delete from orders where tenant = '" + bigTenant + "'\nvacuum orders"},
		{Index, c.Records - c.Records/10, "create index concurrently on orders (tenant, cents)"},
	} {
		if err := ctx.Err(); err != nil {
			return err
		}
		cmd := programs.Command("postgres", "--single", "-D", dir, "-c", "exit_on_error=on",
			"-c", "shared_buffers=256MB", "-c", "jit=off", "postgres")
		cmd.Stdin = strings.NewReader(step.sql + "\n")
		if err := postgres.Run(cmd); err != nil {
			return err
		}
		if step.task == "" {
			continue
		}
		used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		if err := c.reportTask(step.task, used, step.records); err != nil {
			return err
		}
	}
	return nil
}

// writeRows writes the records as input for COPY, in a file that the server's user may read.
func writeRows(path string, records int) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	for i := range records {
		o := newOrder(i)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%s\n",
			o.Tenant, o.ID, o.Customer, o.State, o.Created.Format(time.RFC3339), o.Cents, o.Note)
	}
	return errors.Join(w.Flush(), f.Chmod(0o644), f.Close())
}
