package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/packed"
)

// Open returns the files of each group, decrypted and unpacked, for kv.Restore or kvhost.Restore.
// Read them once, in their order, with one goroutine. Each opens its object at its first Read, and
// closes it at its end or when ctx ends. A download that stands still for a minute fails.
//
// A Read fails with kv.ErrBadBackup if an object is damaged, and with ErrKey if the Moment has no
// Cipher that opens it. Other errors are those of the store: try again.
//
// If progress is not nil, it gets the number of bytes that were read of all Bytes.
func (c Content) Open(ctx context.Context, s Store, progress func(read int64)) [][]io.Reader {
	d := &download{ctx: ctx, store: newImpatient(s), content: c, progress: progress}
	all := make([][]io.Reader, len(c.Groups))
	for i, ch := range c.manifest.Chains {
		if len(ch.Runs) == 0 { // format 1
			shared := &runReader{plain: ch.Bytes, stored: ch.Bytes}
			for _, name := range c.Groups[i].Objects {
				all[i] = append(all[i], &fileReader{download: d, run: shared, name: name})
			}
		}
		for _, r := range ch.Runs {
			shared := &runReader{run: r, plain: r.Plain, stored: r.Stored}
			for f := range r.all() {
				all[i] = append(all[i], &fileReader{download: d, run: shared, file: f,
					name: f.object(c.manifest.Timeline)})
			}
		}
	}
	return all
}

// download is one call of Open.
type download struct {
	ctx      context.Context
	store    Store
	content  Content
	progress func(int64)
	read     int64
}

// runReader is what the readers of one run share.
type runReader struct {
	run
	plain, stored int64          // bytes that may still come
	found         packed.Measure // of the files that have ended
	ended         int            // their number
}

type fileReader struct {
	*download
	run  *runReader
	file file
	name string

	meter packed.Meter
	plain io.Reader // nil while it is not open
	close func()
	err   error
}

func (r *fileReader) Read(b []byte) (n int, err error) {
	if r.plain == nil && r.err == nil {
		r.err = r.explain(r.open())
	}
	if r.err != nil {
		return 0, r.err
	}
	before := r.meter.Bytes
	n, err = r.plain.Read(b)
	r.read += r.meter.Bytes - before
	if r.progress != nil {
		r.progress(r.read)
	}
	if err == io.EOF {
		err = r.finish()
	}
	if err != nil {
		r.close()
		r.plain, r.err = nil, r.explain(err) // so that its buffers go
	}
	return n, r.err
}

func (r *fileReader) open() error {
	var cipher packed.Cipher
	if r.content.Encrypted {
		if cipher = r.content.cipher; cipher == nil {
			return ErrKey
		}
	}
	object, err := r.store.Get(r.ctx, r.name)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(r.ctx, func() { object.Close() })
	r.close = func() {
		if stop() {
			object.Close()
		}
	}
	stored := io.TeeReader(packed.Bounded(object, &r.run.stored), &r.meter)
	r.plain = packed.Bounded(packed.Open(stored, cipher), &r.run.plain)
	return nil
}

// finish compares the checksum after the last file of a run.
func (r *fileReader) finish() error {
	run := r.run
	own := packed.Measure{Stored: r.meter.Bytes, Sum: r.meter.Sum()}
	run.found = addMeasures(run.found, measureOf(r.file, own))
	run.ended++
	if run.ended == run.Files {
		if err := run.compare(r.content.manifest.Timeline, run.found); err != nil {
			return err
		}
	}
	return io.EOF
}

// explain names the object in an error, and tells damage from a failure of the store.
func (r *fileReader) explain(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errMissing(r.name)
	case errors.Is(err, ErrKey) && !r.content.Encrypted, errors.Is(err, packed.ErrDamaged),
		errors.Is(err, packed.ErrWindow): // the archive packs no file so
		return fmt.Errorf("%w: %s: %v", kv.ErrBadBackup, r.name, err)
	case errors.Is(err, ErrKey):
		return fmt.Errorf("%s: %w", r.name, err)
	}
	return err
}
