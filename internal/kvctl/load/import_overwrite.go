package load

import (
	"bytes"
	"context"
	"fmt"
	"os"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// This file asks before `import -overwrite`. A source may be older than the cluster's data, and so
// undo what was written since, such as a payment.

const undoWarning = "Whatever was written to them since the source was made is undone."

// confirmOverwrite reads the source once for itself, and asks if it would replace a value.
func (j *importJob) confirmOverwrite(ctx context.Context, c *console.Console, name string) error {
	info, err := os.Stat(name)
	isPipe := name == "-" || (err == nil && !info.Mode().IsRegular() && !info.IsDir())
	if isPipe {
		return c.Confirm(ctx, "-overwrite replaces what the keys hold. "+undoWarning+
			" kvctl cannot count them, because it can read this source only once.")
	}
	counter := &overwriteCounter{job: j, values: map[string]admin.Entry{}}
	read, closeSource, err := j.open(ctx, c, name, counter)
	if err != nil {
		return err
	}
	defer closeSource()
	// An import stops at a bad line, and keeps what stands before it. So it reports the fault, and
	// the count covers that part.
	fault := read()
	if counter.failure == nil {
		counter.failure = counter.compare()
	}
	if counter.failure != nil {
		return fmt.Errorf("nothing was changed: %w", counter.failure)
	}
	if fault != nil {
		return c.Confirm(ctx, append(counter.describe(), fmt.Sprintf("The count ends where the "+
			"source has a fault: %v.", fault))...)
	}
	if counter.differ == 0 {
		return nil
	}
	return c.Confirm(ctx, counter.describe()...)
}

// overwriteCounter is the source.Sink that counts the entries whose keys hold something else.
type overwriteCounter struct {
	job  *importJob
	read uint

	// values has the entries that wait for the comparison, by their keys. size is theirs in bytes.
	values map[string]admin.Entry
	size   int

	differ   int
	examples []string
	failure  error // of a comparison
}

// keysPerComparison is how many keys one request reads.
const keysPerComparison = 512

func (*overwriteCounter) BeginExport() error      { return nil }
func (*overwriteCounter) LeaveOut([]byte, string) {}
func (*overwriteCounter) Lacks(string)            {}

// Put notes an entry that the import would write.
func (o *overwriteCounter) Put(e admin.Entry) error {
	o.read++
	key := append([]byte(o.job.prefix), e.Key...)
	if o.read <= o.job.skip || !o.isImported(key) {
		return o.job.ctx.Err()
	}
	o.values[string(key)] = e
	o.size += len(key) + len(e.Value)
	if len(o.values) == keysPerComparison || o.size >= admin.FullBytes {
		o.failure = o.compare()
	}
	return o.failure
}

// isImported reports whether an import writes a key as the source has it.
func (o *overwriteCounter) isImported(key []byte) bool {
	if len(key) == 0 || len(key) > kv.MaxKeySize || isArchiveKey(key) {
		return false
	}
	if table, id := format.Locate(key); table.Prefix != "" {
		return id != ""
	}
	isOwned := bytes.HasPrefix(key, []byte(admin.QueueRoot)) ||
		bytes.HasPrefix(key, []byte(admin.LockRoot))
	return o.job.raw || !isOwned
}

// compare reads the keys that are waiting. It gives them as prefixes, because hosts of v0.9 have no
// other request for many keys.
func (o *overwriteCounter) compare() error {
	j := o.job
	if len(o.values) == 0 {
		return j.ctx.Err()
	}
	var q admin.Query
	for key := range o.values {
		q.Prefixes = append(q.Prefixes, admin.KeyPrefix(key))
	}
	err := j.client.Retry(j.ctx, j.Console, func(func()) error {
		return j.client.Pages(j.ctx, "read", q, func(p admin.Page) error {
			for _, stored := range p.List {
				o.note(stored)
			}
			return nil
		})
	})
	clear(o.values)
	o.size = 0
	if j.due() {
		fmt.Fprintf(j.Errs, "Entries compared so far: %d\n", o.read)
	}
	return err
}

// note counts a stored entry if the import would change its value or its expiry.
func (o *overwriteCounter) note(stored admin.Entry) {
	next, isWaiting := o.values[string(stored.Key)]
	if !isWaiting {
		return
	}
	delete(o.values, string(stored.Key)) // a repeated request must not count it again
	isSame := hasValue(stored, next.Value) && stored.Expires == next.Expires
	if isSame || format.CoversSequence(stored.Key, stored.Value, next.Value) {
		return
	}
	o.differ++
	if len(o.examples) < 5 {
		o.examples = append(o.examples, "  "+data.Notation{}.Brief(stored.Key))
	}
}

// hasValue reports whether an entry holds a value. The index keys of a record do not count.
func hasValue(stored admin.Entry, value []byte) bool {
	old, oldErr := rawtable.Decode(stored.Key, stored.Value)
	next, nextErr := rawtable.Decode(stored.Key, value)
	if oldErr != nil || nextErr != nil {
		return bytes.Equal(stored.Value, value)
	}
	return old.Version == next.Version && bytes.Equal(old.Data, next.Data)
}

func (o *overwriteCounter) describe() []string {
	text := []string{fmt.Sprintf("Keys that hold something else, which -overwrite replaces: %d.",
		o.differ)}
	if o.differ == 0 {
		return text
	}
	return append(append(text, o.examples...), undoWarning)
}
