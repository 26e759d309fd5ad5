package load

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/source"
	"github.com/hessonite/kv/internal/timeflag"
)

func ImportCommand() console.Command {
	return console.Command{
		Name: "import", Args: "SOURCE", Min: 1, Max: 1, Online: true, Asks: true, Files: true,
		Summary: "add the entries of an export, or of another store",
		About: `SOURCE is a file of kvctl export, or - for the standard input. With -from it is
  etcd     a file or -, with the output of: etcdctl get --prefix "" -w json
  redis    redis://HOST:PORT/DB of a running server; REDISCLI_AUTH: the password
  badger   the directory of a Badger database that is closed
  bbolt    a file; each key begins with the names of its buckets

An export may be in UTF-8, or in UTF-16 with a byte-order mark, and compressed
with gzip. In UTF-16, write U+FFFD as \ufffd. An invalid line stops the import.

Existing keys stay as they are, unless -overwrite is given. That first reads the
source to count the keys that hold something else, and asks. A pipe can be read
only once, and so needs -yes. An import is not a transaction: clients see the
entries as they arrive. It outlasts a failover. To resume one, give -skip, or
keys that were deleted since it stopped come back.

Records of tables are written with their indexes, also if you have edited them.
In the end, the service checks each table, which reads all of it. A stopped
service does that when it starts, but cannot keep a bad record out. Keys of
queues and locks are left out. -raw copies them, and whole tables that no
program uses, as they are. The keys of the archive are always left out.

kvctl lists what it has left out, and then exits with 4. That includes
  - a record that violates a unique constraint. If that index is newer than the
    export, the running service must index the record within 5 s.
  - a record that the service cannot read or upgrade (see -no-review).
  - all records of a table whose migrations differ from those of the source (see
    -other-migrations). An empty table takes them over. With the flag, one that
    has run only in the source counts as run in the cluster too. The later
    pieces of a split export need the flag. Open migrations begin in a minute.
  - keys above 32 KiB, and values above 64 MiB.

Of other stores, it drops revisions, older versions and empty buckets silently.
  etcd     Keys with a lease need -lease-ttl. A file may hold several responses.
           For a snapshot, start an etcd on it.
  redis    It takes only strings, with their expiry, and has no -skip. Stop the
           writers for an exact copy. Use rediss:// for TLS, and USER@HOST for a
           user. For a cluster, import from each master. For a dump.rdb, start a
           Redis on it.
  badger   It must be v4. UserMeta and unmerged keys are left out.
  bbolt    No process may have the file open for writing. The sequences of
           buckets are left out.`,
		Examples: `kvctl import red.jsonl
kvctl import -dry-run all.jsonl
kvctl import -from redis -add-prefix cache/ redis://redis.example.com:6379/0
kvctl import -from bbolt app.db`,
		Setup: func(f *flag.FlagSet) console.Action {
			var j importJob
			f.StringVar(&j.from, "from", "jsonl", "the format: `jsonl|etcd|redis|badger|bbolt`")
			f.BoolVar(&j.overwrite, "overwrite", false, "replace what the keys hold")
			f.BoolVar(&j.raw, "raw", false, "copy the keys of tables, queues and locks as they are")
			f.BoolVar(&j.dryRun, "dry-run", false, "only read the source, without a cluster")
			f.StringVar(&j.prefix, "add-prefix", "", "put `TEXT` before each key")
			f.UintVar(&j.skip, "skip", 0, "pass over the `N` entries of an earlier run")
			f.StringVar(&j.separator, "separator", "/",
				"`TEXT` behind the name of a bucket of bbolt")
			timeflag.Var(f, &j.leaseTTL, "lease-ttl", 0,
				"let keys with a lease of etcd live this `TIME`")
			j.reviewer.define(f)
			j.migrations.define(f)
			j.keys.DefineWith(f, parseBadgerKey)
			return j.run
		},
	}
}

const rawWarning = "-raw writes the keys of queues and locks as they are, and those of tables " +
	"that no program uses. That is right for a whole export into an empty cluster. Elsewhere, " +
	"jobs may run twice."

// importJob is one run of the command import.
type importJob struct {
	loader
	from, separator string
	leaseTTL        time.Duration
	keys            console.DirKeys
}

func (j *importJob) run(ctx context.Context, c *console.Console, args []string) error {
	read, closeSource, err := j.open(ctx, c, args[0], j)
	if err != nil {
		return err
	}
	defer closeSource()
	j.ctx = ctx
	j.Console = c
	j.migrations.mends = j.raw && j.overwrite
	j.due = console.EveryFewSeconds()
	if !j.dryRun {
		j.client, err = client.ConnectData(ctx, c)
		if err != nil {
			return err
		}
		if j.raw {
			if err := c.Confirm(ctx, rawWarning); err != nil {
				return err
			}
		}
		if j.overwrite && !c.Agrees() {
			if err := j.confirmOverwrite(ctx, c, args[0]); err != nil {
				return err
			}
		}
	}
	// What stands before a bad line is imported, so that the line's number tells what is done.
	err = read()
	if !j.failed && ctx.Err() == nil {
		err = errors.Join(err, j.flush())
	}
	if !j.failed && ctx.Err() == nil {
		err = errors.Join(err, j.settleRemainingMigrations(), j.checkTables(),
			j.recheckMigrations())
	}
	if err == nil && ctx.Err() == nil {
		err = j.releaseMigrations(ctx, c, j.client)
	}
	lacking := j.report()
	canResume := !j.dryRun && j.settled > 0 && j.from != "redis" &&
		!errors.Is(err, source.ErrBrokenOff)
	switch {
	case err != nil && canResume:
		// Not %w: an import may be repeated, so an unknown outcome is a failure like any other.
		return fmt.Errorf("%v\nto go on, repeat the command; -skip %d passes over what is done",
			err, j.settled)
	case err != nil:
		return errors.New(err.Error())
	case j.read < j.skip:
		return fmt.Errorf("-skip is %d, and the source has only %d entries", j.skip, j.read)
	case j.read == 0 && !lacking: // as from an export that has failed
		c.Complain("the source has no entries")
		return console.ExitLacking
	case lacking:
		return console.ExitLacking
	}
	return nil
}

// open checks the flags, and returns the function that reads the source into a sink.
func (j *importJob) open(
	ctx context.Context, c *console.Console, name string, to source.Sink,
) (read func() error, closeSource func(), _ error) {
	closeSource = func() {}
	switch {
	case j.leaseTTL < 0 || (j.leaseTTL > 0 && j.from != "etcd"):
		return nil, nil, console.Usagef("-lease-ttl is a time above zero, for -from etcd")
	case j.separator != "/" && j.from != "bbolt":
		return nil, nil, console.Usagef("-separator is for -from bbolt")
	case j.keys != nil && j.from != "badger":
		return nil, nil, console.Usagef("-%s is for -from badger", console.DirKeyFlag)
	case j.from == "redis" && j.skip > 0:
		return nil, nil, console.Usagef(
			"Redis has no order to -skip by; repeat the import without it")
	case j.from == "redis":
		password := c.Getenv("REDISCLI_AUTH")
		return func() error { return source.Redis(ctx, name, password, to) }, closeSource, nil
	case j.from == "badger":
		return func() error { return source.Badger(ctx, name, j.keys, to) }, closeSource, nil
	case j.from == "bbolt":
		return func() error { return source.Bolt(name, j.separator, to) }, closeSource, nil
	case j.from != "jsonl" && j.from != "etcd":
		return nil, nil, console.Usagef("-from is jsonl, etcd, redis, badger or bbolt")
	case strings.HasPrefix(name, "redis://") || strings.HasPrefix(name, "rediss://"):
		return nil, nil, console.Usagef("for a Redis, give -from redis")
	case console.IsDir(name):
		return nil, nil, console.Usagef("%s is a directory; give -from badger, or use `kvctl "+
			"export` with -backup or -dir first", name)
	}
	f, err := c.Open(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	file := &countedFile{r: f}
	info, err := os.Stat(name)
	isImport := to == source.Sink(j) // and not the comparison before it
	if isImport && err == nil && info.Mode().IsRegular() && info.Size() > 0 {
		j.percent = func() int64 { return 100 * file.read / info.Size() }
	}
	read = func() error { return source.Lines(file, to) }
	if j.from == "etcd" {
		read = func() error { return source.Etcd(file, j.leaseTTL, to) }
	}
	return read, func() { _ = f.Close() }, nil
}

// countedFile counts the bytes that were read, for the progress of an import.
type countedFile struct {
	r    io.Reader
	read int64
}

func (f *countedFile) Read(b []byte) (int, error) {
	n, err := f.r.Read(b)
	f.read += int64(n)
	return n, err
}

// parseBadgerKey returns each key of another program's Badger that a file may stand for. The size
// does not tell: 32 characters are a key themselves, or 16 bytes in hexadecimal, or 24 in base64.
func parseBadgerKey(content string) (keys console.DirKeys, _ error) {
	add := func(key []byte, err error) {
		size := len(key)
		if err == nil && (size == 16 || size == 24 || size == 32) {
			keys = append(keys, key)
		}
	}
	add([]byte(content), nil)
	text := admin.TokenIn(content)
	for _, word := range strings.Fields(text) {
		add(hex.DecodeString(word))
		add(base64.StdEncoding.DecodeString(word))
	}
	add([]byte(text), nil)
	if keys == nil {
		return nil, errors.New("the file must have the 16, 24 or 32 bytes of the key, or the key " +
			"in hexadecimal or base64")
	}
	return keys, nil
}
