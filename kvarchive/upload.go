package kvarchive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/checkpoint"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/internal/storage/record"
)

// upload takes the file of one group from a backup, checks it and packs it. A small file stays in
// the buffer. A large one streams to the store.
type upload struct {
	store    Store
	timeline string
	packer   *packed.Packer
	space    *int // what the buffers of all uploads may still take
	limit    *deadline
	name     func(isFull bool) file

	group     cluster.GroupID
	groupName string
	on        chain // that an incremental file continues
	// since is what the backup was asked for. From the end of on to there, only the archive's own
	// keys have changed.
	since kv.Version

	// These are known once the writer is closed.
	head    checkpoint.Summary // what the start of the file says
	changes bool               // it holds more than the archive itself has written
	records int64              // keys of a full file, or changes of keys
	measure packed.Measure
	file    file // zero until it streams, or is stored
	needed  bool // the cut has it
	buffer  []byte
	stream  *io.PipeWriter // nil while all is in the buffer
	stored  chan error     // the result of the stream's Put
}

func (u *upload) isFull() bool     { return u.head.Since == 0 }
func (u *upload) isStreamed() bool { return u.stream != nil }

func (u *upload) run() run {
	return run{file: u.file, Files: 1, Version: u.head.Version(), Records: u.records,
		Measure: measureOf(u.file, u.measure)}
}

// backupWriter is the end of an upload to which the backup writes. Both ways to close it wait for
// the upload's goroutine.
type backupWriter struct {
	*io.PipeWriter
	done chan error
}

func (w backupWriter) Close() error {
	w.PipeWriter.Close()
	return <-w.done
}

func (w backupWriter) CloseWithError(err error) error {
	// Only the text: a store could take a wrapped io.EOF for the end.
	w.PipeWriter.CloseWithError(errors.New(err.Error()))
	<-w.done
	return nil
}

// begin returns the writer for the backup. The caller ends ctx, and then waits for puts.
func (u *upload) begin(ctx context.Context, puts *sync.WaitGroup) backupWriter {
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := u.take(r, spill{u, ctx, puts})
		if u.isStreamed() {
			u.stream.CloseWithError(err)
			if err == nil {
				err = u.awaitPut(ctx)
			}
		}
		r.CloseWithError(err)
		done <- err
	}()
	return backupWriter{w, done}
}

func (u *upload) awaitPut(ctx context.Context) error {
	select {
	case err := <-u.stored:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// take reads the backup, and packs it into out.
func (u *upload) take(r io.Reader, out io.Writer) (err error) {
	in := checkpoint.NewBackupReader(r, checkpoint.Limits{})
	start, err := readAhead(in)
	if err != nil {
		return err
	}
	if u.head = in.Summary(); !u.isFull() && u.head.Since != u.since.LSN() {
		return fmt.Errorf("the file of group %s does not continue %v", u.group, u.since)
	}
	u.measure, err = u.packer.Pack(out, func(plain io.Writer) (err error) {
		w := checkpoint.NewWriter(checkpoint.NewFileSink(plain), uint64(cluster.NewIncarnation()))
		for err == nil {
			var s checkpoint.Section
			if len(start) > 0 {
				s, start = start[0], start[1:]
			} else if s, err = in.Next(); err == io.EOF {
				return w.Close()
			} else if err != nil {
				return err
			}
			err = u.copy(w, s)
		}
		return err
	})
	return err
}

// maxAhead is up to how many bytes of records a file is made smaller by leaving out shards.
const maxAhead = 1 << 20

// readAhead returns the first sections of a file, at least up to that which tells its version. If
// these are the whole of an incremental file, it leaves out the shards without changes. They would
// take most of a small step.
func readAhead(in *checkpoint.BackupReader) (start []checkpoint.Section, _ error) {
	var changed [cluster.NumShards]bool
	for size := 0; size < maxAhead; {
		s, err := in.Next()
		if err == io.EOF {
			changed[0] = true // one shard tells the version
			h := &start[0].Header
			h.Shards = slices.DeleteFunc(h.Shards, func(s cluster.Shard) bool {
				return !changed[s]
			})
			return slices.DeleteFunc(start, func(s checkpoint.Section) bool {
				ofShard := s.Kind == checkpoint.ShardSection || s.Kind == checkpoint.ShardEndSection
				return ofShard && !changed[s.Shard.Shard]
			}), nil
		} else if err != nil {
			return nil, err
		}
		if s.Kind == checkpoint.BlockSection ||
			s.Kind == checkpoint.ShardSection && s.Shard.Kind == checkpoint.Full {
			changed[s.Shard.Shard] = true
		}
		start, size = append(start, s), size+len(s.Data)
	}
	return start, nil
}

// copy writes a section again. An incremental file now begins where its chain ends.
func (u *upload) copy(w *checkpoint.Writer, s checkpoint.Section) error {
	switch s.Kind {
	case checkpoint.HeaderSection:
		if !u.isFull() {
			s.Header.Since = u.on.Version.LSN()
		}
		return w.Header(s.Header)
	case checkpoint.SlotsSection:
		return w.Slots(s.Slots)
	case checkpoint.ShardSection:
		if s.Shard.Kind == checkpoint.Delta {
			s.Shard.Above = u.on.Version.LSN()
		} else {
			u.changes = true
		}
		return w.BeginShard(s.Shard)
	case checkpoint.BlockSection:
		u.look(s.Data)
		u.limit.bytes.Add(int64(len(s.Data)))
		return w.Block(s.Data, s.Entries, nil)
	case checkpoint.ShardEndSection:
		return w.EndShard()
	}
	return nil
}

// look counts the records of a block. It passes over what the archive itself has written: its keys,
// its lock, and the receipts of these writes.
func (u *upload) look(data []byte) {
	ownSlot := cluster.KeySlot([]byte(node.ArchiveTag))
	for len(data) > 0 {
		r, size, err := record.Decode(data)
		if err != nil {
			u.changes = true
			return
		}
		hidden := record.Hidden(r.Slot, r.Key)
		own := r.Slot == ownSlot && (hidden || isOwnKey(r.Key))
		u.changes = u.changes || !own
		if !own && !hidden && !(r.Tombstone && u.isFull()) {
			u.records++
		}
		data = data[size:]
	}
}

func (u *upload) putBuffer(ctx context.Context) error {
	return u.store.Put(ctx, u.file.object(u.timeline), bytes.NewReader(u.buffer))
}

// spill takes the packed bytes of an upload.
type spill struct {
	*upload
	ctx  context.Context
	puts *sync.WaitGroup
}

func (s spill) Write(b []byte) (int, error) {
	if s.isStreamed() {
		return s.stream.Write(b)
	}
	s.buffer = append(s.buffer, b...)
	if *s.space -= len(b); *s.space < 0 && len(s.buffer) > fileBuffer {
		s.beginStream()
	}
	return len(b), nil
}

var errPutEnded = errors.New("the store has not read the whole file")

func (s spill) beginStream() {
	r, w := io.Pipe()
	content := io.MultiReader(bytes.NewReader(slices.Clip(s.buffer)), r)
	*s.space += len(s.buffer)
	s.file = s.name(s.isFull())
	s.buffer = nil
	s.stream = w
	s.stored = make(chan error, 1)
	name := s.file.object(s.timeline)
	s.puts.Go(func() {
		// Both ends return when the cut ends, even if the store is stuck.
		defer context.AfterFunc(s.ctx, func() { r.CloseWithError(context.Cause(s.ctx)) })()
		err := s.store.Put(s.ctx, name, content)
		r.CloseWithError(cmp.Or(err, errPutEnded))
		s.stored <- err
	})
}
