package data

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// recordsJob is an export that writes a file of plain records for each table.
type recordsJob struct {
	on bool
	Tenancy
}

func (j *recordsJob) define(f *flag.FlagSet) {
	f.BoolVar(&j.on, "records", false, "write the JSON of each table's records to DIR/TABLE.jsonl")
	j.Tenancy.Define(f, "with -records: only records whose ID has `PART` as its first part",
		"with -records: only the table `NAME`")
}

// wanted reports whether one of the flags was given.
func (j *recordsJob) wanted() bool { return j.on || j.Given() }

// query selects the records. It also selects each table's list of types, which Prepare writes, and
// one copy of its list of indexes, which an import copies. So a table without records gets its
// file.
func (j *recordsJob) query() admin.Query {
	q := admin.Query{Export: true, Prefixes: j.Records()}
	for _, name := range j.searched() {
		q.Prefixes = append(q.Prefixes, TableNamed(name).AnySchema(), TableNamed(name).Types())
	}
	return q
}

func (j *recordsJob) run(
	ctx context.Context, c *console.Console, e *exportJob, args []string,
) error {
	switch {
	case !j.on:
		return console.Usagef("-table and -tenant need -records")
	case e.file == "":
		return console.Usagef("-records needs -out DIR")
	case len(args) > 0:
		return console.Usagef("-records takes no PREFIX; give -table or -tenant")
	}
	if err := j.Load(e.Notation); err != nil {
		return err
	}
	var files recordFiles
	var found recordVersions
	err := createWholeDir(e.file, func(dir string) (err error) {
		files.dir = dir
		due := console.EveryFewSeconds()
		found, err = e.readRecords(ctx, c, j.query(), func(p admin.Page) error {
			for _, entry := range p.List {
				j.NoteMatch(entry.Key)
				if j.Doubted != nil {
					continue // only to name all tables
				}
				if err := files.add(entry); err != nil {
					return err
				}
			}
			if due() {
				fmt.Fprintf(c.Errs, "Records so far: %d\n", files.total())
			}
			return nil
		})
		return errors.Join(cmp.Or(err, j.Refusal()), files.closeLast())
	})
	if errors.As(err, new(console.UsageError)) {
		return err
	}
	if err != nil {
		return fmt.Errorf("the export has failed: %w", err)
	}
	return cmp.Or(j.report(c, e.Notation, &files), found.report(c))
}

// report lists the files, and says what they lack.
func (j *recordsJob) report(c *console.Console, n Notation, files *recordFiles) (err error) {
	for _, t := range files.tables {
		if t.leftOut != "" {
			c.Complain(fmt.Sprintf("table %s is left out, because the record %s %s",
				console.Escape(t.name),
				n.Brief(t.culprit), t.leftOut))
			err = console.ExitLacking
			continue
		}
		fmt.Fprintf(c.Errs, "%s.jsonl: %d\n", t.name, t.count)
		for _, record := range t.flawed {
			c.Complain(fmt.Sprintf("the record %s is left out, because %s", n.Brief(record.key),
				console.Escape(record.flaw.Error())))
		}
		if t.flawedCount > 0 {
			c.Complain(fmt.Sprintf("%s.jsonl lacks such records: %d; correct them with "+
				"`kvctl record edit`", t.name, t.flawedCount))
			err = console.ExitLacking
		}
	}
	for _, name := range j.Tables {
		if !slices.ContainsFunc(files.tables, func(t *recordFile) bool { return t.name == name }) {
			c.Complain("there is no table " + name + "; `kvctl tables` lists the tables")
			err = console.ExitLacking
		}
	}
	fmt.Fprintf(c.Errs, "Exported: %d\n", files.total())
	if files.total() == 0 && j.Tenants != nil {
		c.Complain("no record has such a tenant as the first part of its ID")
		err = console.ExitLacking
	}
	return err
}

// recordFiles writes entries that come in the order of their keys, so one table after the other.
type recordFiles struct {
	dir    string
	tables []*recordFile

	// These are of the last table. file is nil if it is closed.
	file *os.File
	out  *bufio.Writer
	line bytes.Buffer
}

// recordFile is what has become of a table.
type recordFile struct {
	name    string
	count   int
	leftOut string
	culprit []byte // the key that leftOut speaks of

	// These are of the single records that are left out, since a reader would refuse the whole
	// file.
	flawed      []flawedRecord // the first namedFlaws
	flawedCount int
}

// namedFlaws is how many flawed records of a table an export names.
const namedFlaws = 100

type flawedRecord struct {
	key  []byte
	flaw error
}

func (f *recordFiles) total() (n int) {
	for _, t := range f.tables {
		n += t.count
	}
	return n
}

// add writes the record in an entry to the file of its table, or notes why it cannot.
func (f *recordFiles) add(e admin.Entry) error {
	layout, id := format.Locate(e.Key)
	if layout.Prefix == "" || !format.IsName(layout.Name()) {
		return nil // no table has such a key, and the name may be that of no file
	}
	if len(f.tables) == 0 || f.tables[len(f.tables)-1].name != layout.Name() {
		if err := f.begin(layout.Name()); err != nil {
			return err
		}
	}
	t := f.tables[len(f.tables)-1]
	if id == "" || t.leftOut != "" {
		return nil
	}
	r, err := rawtable.Decode(e.Key, e.Value)
	if err != nil {
		return f.leaveOut(t, e.Key, "is in no format that this release knows")
	}
	// This checks the text, and drops only the white space that a codec may have put in.
	f.line.Reset()
	if json.Compact(&f.line, r.Data) != nil {
		return f.leaveOut(t, e.Key, "is no JSON; does the table have its own codec?")
	}
	if flaw := jsonvalue.AddedFlaw(r.Data); flaw != nil {
		t.flawedCount++
		if len(t.flawed) < namedFlaws {
			t.flawed = append(t.flawed, flawedRecord{bytes.Clone(e.Key), flaw})
		}
		return nil
	}
	t.count++
	f.line.WriteByte('\n')
	_, err = f.out.Write(f.line.Bytes())
	return err
}

// begin closes the file of the last table, and creates that of the next one.
func (f *recordFiles) begin(name string) (err error) {
	if err := f.closeLast(); err != nil {
		return err
	}
	// Two names may be the same to a file system that ignores case.
	f.file, err = os.OpenFile(filepath.Join(f.dir, name+".jsonl"),
		os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	f.out = bufio.NewWriterSize(f.file, 64<<10)
	f.tables = append(f.tables, &recordFile{name: name})
	return nil
}

// leaveOut removes the file of the last table. With a part of its records, it would pass for whole.
func (f *recordFiles) leaveOut(t *recordFile, key []byte, why string) error {
	file := f.file
	f.file = nil
	t.count = 0
	t.leftOut = why
	t.culprit = bytes.Clone(key)
	return errors.Join(file.Close(), os.Remove(file.Name()))
}

func (f *recordFiles) closeLast() error {
	file := f.file
	f.file = nil
	if file == nil {
		return nil
	}
	return errors.Join(f.out.Flush(), file.Sync(), file.Close())
}

// createWholeDir has write fill a temporary directory with flushed files. They appear under the
// name, which is new or an empty directory, when all are complete.
func createWholeDir(name string, write func(dir string) error) error {
	name = filepath.Clean(name)
	// A directory that exists may be a mount point, which no other can replace.
	exists := console.PathExists(name)
	parent := filepath.Dir(name)
	prefix := filepath.Base(name)
	if exists {
		list, err := os.ReadDir(name)
		if err != nil || len(list) > 0 {
			return fmt.Errorf("%s is no empty directory, and an export overwrites nothing", name)
		}
		parent = name
		prefix = ""
	}
	temp, err := os.MkdirTemp(parent, prefix+".partial-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	if err := write(temp); err != nil {
		return err
	}
	if exists {
		err = moveFiles(temp, name)
	} else {
		err = moveDir(temp, name)
	}
	if err != nil {
		return err
	}
	return disk.OS{}.Sync(parent)
}

// moveDir flushes a directory, and renames it.
func moveDir(from, to string) error {
	if err := (disk.OS{}).Sync(from); err != nil {
		return err
	}
	return os.Rename(from, to)
}

// moveFiles moves all files of one directory into another.
func moveFiles(from, to string) error {
	list, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, f := range list {
		err := os.Rename(filepath.Join(from, f.Name()), filepath.Join(to, f.Name()))
		if err != nil {
			return err
		}
	}
	return nil
}
