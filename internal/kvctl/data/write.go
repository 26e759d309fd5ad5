package data

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/timeflag"
)

// writeFlags has what set and delete share.
type writeFlags struct {
	Notation
	admin.Write
}

func (ch *writeFlags) define(f *flag.FlagSet, recordUsage string) {
	ch.Notation.Define(f)
	f.BoolVar(&ch.Records, "record", false, recordUsage)
	defineIfVersion(f, &ch.IfVersion)
}

// defineIfVersion adds the flag -if-version to f. *into stays nil unless it is given.
func defineIfVersion(f *flag.FlagSet, into **kv.Version) {
	f.Func("if-version", "only if the key is at this `VERSION`", func(s string) error {
		v, err := cluster.ParseVersion(s)
		*into = &v
		if err != nil || v.IsZero() {
			return errors.New("give a version as `kvctl get -long` shows it")
		}
		return nil
	})
}

// owner is a package whose keys a raw write can damage.
type owner struct{ root, warning string }

var owners = []owner{
	{admin.TableRoot, "This writes keys of a table directly. Its indexes may give wrong answers " +
		"afterwards, until the program calls Check. `kvctl record` and -record " +
		"keep them right."},
	{admin.QueueRoot, "This writes keys of a queue directly. Jobs may be lost, or run twice. " +
		"`kvctl jobs` lists, runs, cancels and retries jobs safely."},
	{admin.LockRoot, "This writes keys of a lock directly. Two processes may then both think " +
		"that they hold it, and its tokens may repeat."},
}

// warnings returns those of the packages that own one of the keys. It refuses what -record cannot
// write.
func (ch *writeFlags) warnings(keys ...[]byte) (text []string, _ error) {
	for _, key := range keys {
		if _, id := format.Locate(key); ch.Records && id == "" {
			return nil, console.Usagef("-record is for keys like kvtable/NAME/r/ID#, and not %s",
				ch.Brief(key))
		}
		for _, o := range owners {
			if !ch.Records && bytes.HasPrefix(key, []byte(o.root)) &&
				!slices.Contains(text, o.warning) {
				text = append(text, o.warning)
			}
		}
	}
	return text, nil
}

// connect connects to the cluster. It asks first if the write goes past a package that owns a key.
func (ch *writeFlags) connect(ctx context.Context, c *console.Console) (*client.Data, error) {
	var keys [][]byte
	for _, e := range ch.List {
		keys = append(keys, e.Key)
	}
	warnings, err := ch.warnings(keys...)
	if err != nil {
		return nil, err
	}
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return nil, err
	}
	if warnings == nil {
		return d, nil
	}
	return d, c.Confirm(ctx, warnings...)
}

func SetCommand() console.Command {
	return console.Command{
		Name: "set", Args: "KEY [VALUE]", Min: 1, Max: 2, Online: true, Asks: true, OnKeys: true,
		Summary: "set the value of a key",
		About: `It prints the new version. As in Redis, the key loses its expiry, unless -ttl or
-keep-ttl is given. Put -- before a VALUE that begins with a dash.

It asks before it writes a key of a table, a queue or a lock. To correct a
record of a table, prefer record edit.

-record takes the whole value. It asks before it erases a field, sets one to
null, rounds a number, or adds a field that the table's type may lack. The
running service stores a JSON record as for record edit. If no program takes it
within 10 s, kvctl asks before it writes the record itself.

kvctl also writes the bytes of another codec itself. Such a write keeps the
expiry, and checks no foreign keys. It refuses a field that changes its JSON
type, and a value that loses a part of the ID. If the table has no indexes,
nothing else checks the value. Otherwise a program must index the record within
5 s, or the change is rolled back. Readers see the new value until then. If the
host dies before that, the value stays, so keep the output of get.`,
		Examples: `kvctl set config/mail smtp.example.com
kvctl set -if-absent -ttl 1h maintenance on
kvctl set -file logo.png logo.png
kvctl set -record -file ann.json 'kvtable/users/r/red#ann#'`,
		Setup: func(f *flag.FlagSet) console.Action {
			var s setJob
			s.define(f, "change a table's record, with its indexes")
			f.Func("file", "take the value from `FILE`; - is the standard input",
				console.NonEmpty(&s.file))
			f.BoolVar(&s.ifAbsent, "if-absent", false, "only if the key holds nothing")
			f.BoolVar(&s.KeepTTL, "keep-ttl", false, "keep the expiry")
			timeflag.Var(f, &s.ttl, "ttl", 0, "let the key expire after this `TIME`, such as 24h")
			return func(ctx context.Context, c *console.Console, args []string) error {
				f.Visit(func(given *flag.Flag) { s.hasTTL = s.hasTTL || given.Name == "ttl" })
				return s.run(ctx, c, args)
			}
		},
	}
}

// setJob is one run of the command set.
type setJob struct {
	writeFlags
	file             string
	ifAbsent, hasTTL bool
	ttl              time.Duration
}

func (s *setJob) run(ctx context.Context, c *console.Console, args []string) (err error) {
	switch {
	case (s.file == "") == (len(args) == 1):
		return console.Usagef("give either VALUE or -file")
	case s.hasTTL && (s.ttl < time.Millisecond || s.KeepTTL):
		return console.Usagef("-ttl is at least 1ms, and does not go with -keep-ttl")
	case s.ifAbsent && s.IfVersion != nil:
		return console.Usagef("give either -if-absent or -if-version")
	case s.Records && (s.hasTTL || s.ifAbsent):
		return console.Usagef("-record changes a record that exists, and keeps its expiry")
	case s.ifAbsent:
		s.IfVersion = &kv.Version{}
	}
	var e admin.Entry
	e.Key, err = s.key(args[0])
	if err != nil {
		return err
	}
	if s.file == "" {
		e.Value, err = s.parse(args[1])
	} else {
		e.Value, err = c.ReadValue(ctx, s.file)
	}
	if err != nil {
		return err
	}
	if s.Records {
		return s.setRecord(ctx, c, e)
	}
	return s.write(ctx, c, e)
}

// write stores an entry without the help of the service, and prints its version.
func (s *setJob) write(ctx context.Context, c *console.Console, e admin.Entry) error {
	s.Action = admin.Set
	s.List = []admin.Entry{e}
	s.TTL = s.ttl.Milliseconds()
	d, err := s.connect(ctx, c)
	if err != nil {
		return err
	}
	o, err := d.Write(ctx, s.Write)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(c.Out, o.Version)
	return err
}

func DeleteCommand() console.Command {
	return console.Command{
		Name: "delete", Args: "KEY...", Min: 1, Max: -1, Online: true, Asks: true, OnKeys: true,
		Summary: "delete keys",
		About: `It prints how many keys it has deleted. With -prefix, it counts first, and asks.
Many keys go in several steps. After an error, repeat the command.

It asks before it deletes a key of a table, a queue or a lock. -record deletes
records of tables together with their index entries. It leaves a record that
others refer to, unless it deletes those too. It then names their tables, and
the exit status is 4. To follow the cascade of a record, use record delete.
Records that refer to each other in a ring must go in one step of at most 256
keys, so give each ring a command of its own.`,
		Examples: `kvctl delete maintenance
kvctl delete -prefix session/
kvctl delete -record -prefix 'kvtable/*/r/red#'`,
		Setup: func(f *flag.FlagSet) console.Action {
			var d deleteJob
			d.define(f, "delete records of tables, with their index entries")
			f.BoolVar(&d.prefix, "prefix", false, "delete all keys that begin with KEY")
			return d.run
		},
	}
}

// deleteJob is one run of the command delete.
type deleteJob struct {
	writeFlags
	prefix bool
	named  int // how many different keys the command line has, without -prefix
}

func (d *deleteJob) run(ctx context.Context, c *console.Console, args []string) error {
	keys, err := d.Prefixes(args)
	if err != nil {
		return err
	}
	d.Action = admin.Delete
	switch {
	case d.IfVersion != nil && (d.prefix || len(keys) > 1):
		return console.Usagef("-if-version is for one key")
	case d.prefix:
		return d.deletePrefixes(ctx, c, keys)
	case len(keys) > admin.MaxEntries:
		return console.Usagef("delete takes at most %d keys", admin.MaxEntries)
	}
	for _, key := range keys {
		d.Add(admin.Entry{Key: key})
	}
	d.named = len(slices.Compact(slices.Sorted(slices.Values(args))))
	cl, err := d.connect(ctx, c)
	if err != nil {
		return err
	}
	return d.inPasses(ctx, c, cl, func(send func(admin.Entries) error) error {
		return send(d.Entries)
	})
}

// deletePrefixes first reads the keys, to tell the operator their number and their warnings.
func (d *deleteJob) deletePrefixes(
	ctx context.Context, c *console.Console, prefixes []admin.KeyPrefix,
) error {
	cl, err := client.ConnectData(ctx, c)
	if err != nil {
		return err
	}
	q := admin.Query{Prefixes: prefixes, KeysOnly: true}
	count := 0
	text := []string{}
	err = cl.Pages(ctx, "read", q, func(p admin.Page) error {
		for _, e := range p.List {
			warnings, err := d.warnings(e.Key)
			if err != nil {
				return err
			}
			if len(warnings) > 0 && !slices.Contains(text, warnings[0]) {
				text = append(text, warnings...)
			}
		}
		count += len(p.List)
		return nil
	})
	if err != nil {
		return err
	}
	if count == 0 {
		d.warnOfMissing(c, "no record has such a key")
		_, err = fmt.Fprintln(c.Out, 0)
		return err
	}
	text = append(text, fmt.Sprintf("Keys to delete: %d.", count))
	if err := c.Confirm(ctx, text...); err != nil {
		return err
	}
	return d.inPasses(ctx, c, cl, func(send func(admin.Entries) error) error {
		return cl.Pages(ctx, "read", q, func(p admin.Page) error { return send(p.Entries) })
	})
}

// inPasses deletes the keys that pass sends. A record may come before those that refer to it, so it
// repeats that while some records are left out and others go.
func (d *deleteJob) inPasses(
	ctx context.Context, c *console.Console, cl *client.Data,
	pass func(func(admin.Entries) error) error,
) error {
	done := 0
	var left Omissions
	for {
		before := done
		left = Omissions{}
		err := pass(func(entries admin.Entries) error {
			if len(entries.List) == 0 {
				return nil
			}
			w := d.Write
			w.Entries = entries
			o, err := cl.Write(ctx, w)
			done += o.Done
			for _, l := range o.LeftOut {
				left.LeaveOut(l.Key, l.Why)
			}
			return err
		})
		if err != nil && done > 0 {
			return fmt.Errorf("%w\nat least %d are done; repeat the command for the rest", err,
				done)
		}
		if err != nil {
			return err
		}
		if done == before || left.Causes == nil {
			break
		}
	}
	missing := d.named - done
	for _, cause := range left.Causes {
		missing -= cause.count
	}
	if missing > 0 {
		d.warnOfMissing(c, fmt.Sprintf("keys that hold no record: %d of %d", missing, d.named))
	}
	if _, err := fmt.Fprintln(c.Out, done); err != nil {
		return err
	}
	if left.Causes == nil {
		return nil
	}
	for _, cause := range left.Causes {
		c.Complain(fmt.Sprintf("not deleted, because %s: %d, such as %s", console.Escape(cause.why),
			cause.count, strings.Join(cause.examples, " ")))
	}
	c.Complain("delete the referring records too, or use `kvctl record delete`, which follows " +
		"the cascade")
	c.Complain(
		"records that refer to each other in a ring go only in one step; among many others, " +
			"give the keys of each ring in a command of its own")
	return console.ExitLacking
}

// warnOfMissing leaves the exit status alone, so that a script can repeat a deletion.
func (d *deleteJob) warnOfMissing(c *console.Console, what string) {
	if d.Records {
		c.Complain(what + "\nin a key, numbers and some signs are encoded; " +
			"`kvctl record delete TABLE PART...` takes an ID as you would write it")
	}
}
