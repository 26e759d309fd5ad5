package catchup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hessonite/kv/internal/bench/postgres"
	"github.com/hessonite/kv/internal/bench/usage"
)

const schema = `create table orders (tenant text, id text, customer text, state text,
	created timestamptz, cents bigint, note text, primary key (tenant, id));
create index on orders (tenant, created);
create index on orders (tenant, customer);
`

// settings are what pg_rewind needs: hints in the log, and the log back to the last common
// checkpoint. It copies all files of the source's log, so the server keeps no spare ones.
const settings = `wal_log_hints = on
wal_keep_size = 32MB
wal_recycle = off
shared_buffers = 256MB
`

// Postgres is a primary and a standby.
type Postgres struct {
	config   Config
	programs postgres.Programs
	network  *network
	servers  [2]*exec.Cmd // nil while a server is down
	primary  int
	log      *os.File
}

var _ Store = (*Postgres)(nil)

// StartPostgres returns a primary with the table, and a standby. Both log to the file log.
func StartPostgres(ctx context.Context, config Config, log *os.File) (_ *Postgres, err error) {
	p := &Postgres{config: config, log: log}
	if p.programs, err = postgres.Find(); err != nil {
		return nil, err
	}
	if p.network, err = newNetwork(ctx, config.Addrs); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			p.Close()
		}
	}()
	if err := p.create(ctx); err != nil {
		return nil, err
	}
	if _, err := p.FullSync(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

// Close stops the servers.
func (p *Postgres) Close() {
	for i := range p.servers {
		p.kill(i)
	}
	p.network.close()
}

func (p *Postgres) dir(i int) string { return filepath.Join(p.config.Dir, hostName(i)) }

func (p *Postgres) create(ctx context.Context) error {
	dir := p.dir(p.primary)
	if err := postgres.MakeDir(dir); err != nil {
		return err
	}
	if err := p.programs.Init(dir); err != nil {
		return err
	}
	conf := filepath.Join(dir, "postgresql.auto.conf")
	if err := os.WriteFile(conf, []byte(settings), 0o600); err != nil {
		return err
	}
	rows := filepath.Join(p.config.Dir, "rows")
	if err := p.writeRows(rows); err != nil {
		return err
	}
	if err := p.start(p.primary); err != nil {
		return err
	}
	if err := p.awaitTrue(ctx, p.primary, "select true"); err != nil {
		return err
	}
	_, err := p.sql(p.primary, schema+"copy orders from '"+rows+"'; vacuum analyze; checkpoint;")
	return errors.Join(err, os.Remove(rows))
}

// writeRows writes the records as input for COPY, in a file that the server's user may read.
func (p *Postgres) writeRows(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	for i := range p.config.Records {
		o := p.config.order(i)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%s\n",
			o.Tenant, o.ID, o.Customer, o.State, o.Created.Format(time.RFC3339), o.Cents, o.Note)
	}
	return errors.Join(w.Flush(), f.Chmod(0o644), f.Close())
}

func (p *Postgres) start(i int) error {
	host, port, err := net.SplitHostPort(p.network.behind[i])
	if err != nil {
		return err
	}
	server := p.programs.Command("postgres", "-D", p.dir(i), "-h", host, "-p", port, "-k", "")
	server.Stderr = p.log
	if err := server.Start(); err != nil {
		return err
	}
	p.servers[i] = server
	return nil
}

// kill stops a server without a checkpoint, so that its next start is that after a crash.
func (p *Postgres) kill(i int) {
	if server := p.servers[i]; server != nil {
		_ = server.Process.Signal(syscall.SIGQUIT)
		_ = server.Wait()
		p.servers[i] = nil
	}
}

func url(addr string) string { return "postgres://bench@" + addr + "/postgres" }

// sql runs statements, each in a transaction of its own, and returns their output. It passes the
// proxy by, so that its bytes do not count.
func (p *Postgres) sql(i int, statements string) (string, error) {
	cmd := p.programs.Command("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", url(p.network.behind[i]))
	cmd.Stdin = strings.NewReader(statements)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("psql: %w: %s", err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// awaitTrue repeats a query until it returns true. A server refuses it while it starts.
func (p *Postgres) awaitTrue(ctx context.Context, i int, query string) error {
	var refusal error
	err := await(ctx, query, func() (bool, error) {
		var out string
		out, refusal = p.sql(i, query)
		return out == "t", nil
	})
	return errors.Join(err, refusal)
}

// update changes random records.
func (p *Postgres) update(i, records int) error {
	var statements strings.Builder
	for range records {
		o := p.config.order(rand.N(p.config.Records))
		fmt.Fprintf(&statements,
			"update orders set state = '%d' where (tenant, id) = ('%s', '%s');\n",
			rand.N(10_000), o.Tenant, o.ID)
	}
	_, err := p.sql(i, statements.String())
	return err
}

// FullSync implements Store.
func (p *Postgres) FullSync(ctx context.Context) (Cost, error) {
	standby := 1 - p.primary
	p.kill(standby)
	if err := os.RemoveAll(p.dir(standby)); err != nil {
		return Cost{}, err
	}
	if err := postgres.MakeDir(p.dir(standby)); err != nil {
		return Cost{}, err
	}
	return p.measureReturn(ctx, p.programs.Command("pg_basebackup", "-D", p.dir(standby), "-R",
		"-c", "fast", "-d", url(p.network.front[p.primary])))
}

// Rejoin implements Store.
func (p *Postgres) Rejoin(ctx context.Context) (Cost, error) {
	old, successor := p.primary, 1-p.primary
	if _, err := p.sql(old, "checkpoint"); err != nil { // pg_rewind copies all changes since then
		return Cost{}, err
	}
	hasAll, err := p.hasAllQuery()
	if err != nil {
		return Cost{}, err
	}
	if err := p.awaitTrue(ctx, successor, hasAll); err != nil {
		return Cost{}, err
	}
	if _, err := p.sql(successor, "select pg_promote(); checkpoint;"); err != nil {
		return Cost{}, err
	}
	p.primary = successor
	if err := p.update(old, lostWrites); err != nil {
		return Cost{}, err
	}
	p.kill(old)
	if err := p.update(successor, laterWrites); err != nil {
		return Cost{}, err
	}
	return p.measureReturn(ctx, p.programs.Command("pg_rewind", "-D", p.dir(old), "-R",
		"--source-server", url(p.network.front[successor])))
}

// hasAllQuery returns a query that tells whether the standby streams the log, and has replayed all
// that the primary has now.
func (p *Postgres) hasAllQuery() (string, error) {
	end, err := p.sql(p.primary, "select pg_current_wal_flush_lsn()")
	return "select pg_last_wal_replay_lsn() >= '" + end + "' " +
		"from pg_stat_wal_receiver where status = 'streaming'", err
}

// measureReturn runs a tool that makes the standby's directory, and starts the standby. It measures
// until the standby has all that the primary had at the start.
func (p *Postgres) measureReturn(ctx context.Context, tool *exec.Cmd) (Cost, error) {
	standby := 1 - p.primary
	hasAll, err := p.hasAllQuery()
	if err != nil {
		return Cost{}, err
	}
	sender := p.servers[p.primary].Process.Pid
	senderBefore := usage.OfProcess(sender)
	bytesBefore := p.network.received[stranger].Load()
	began := time.Now()
	if err := postgres.Run(tool); err != nil {
		return Cost{}, err
	}
	if err := p.start(standby); err != nil {
		return Cost{}, err
	}
	if err := p.awaitTrue(ctx, standby, hasAll); err != nil {
		return Cost{}, err
	}
	toolTime := tool.ProcessState.UserTime() + tool.ProcessState.SystemTime()
	return Cost{
		Wall:     time.Since(began),
		Sender:   usage.OfProcess(sender) - senderBefore,
		Receiver: toolTime + usage.OfProcess(p.servers[standby].Process.Pid),
		Bytes:    p.network.received[stranger].Load() - bytesBefore,
	}, nil
}
