package kvarchive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hessonite/kv/checkpoint"
)

// upload takes the file of one group from BackupCluster. A small file stays in the buffer. A large
// one streams to the store.
type upload struct {
	file
	cut       *cut
	ctx       context.Context
	groupName string

	buffer []byte
	head   checkpoint.Summary // what the start of the file says
	stream *io.PipeWriter     // nil while all is in the buffer
	stored chan error         // the result of the stream's Put
}

func (u *upload) Write(b []byte) (int, error) {
	u.size += int64(len(b))
	if u.stream != nil {
		defer u.noteWait(time.Now())
		return u.stream.Write(b)
	}
	u.buffer = append(u.buffer, b...)
	if u.cut.held += len(b); u.cut.held > cutBuffer && len(u.buffer) > fileBuffer {
		return len(b), u.beginStream()
	}
	return len(b), nil
}

func (u *upload) noteWait(since time.Time) { u.cut.waited += time.Since(since) }

// readHead finds out what the file is of. That decides its name.
func (u *upload) readHead() error {
	in := checkpoint.NewBackupReader(bytes.NewReader(u.buffer), checkpoint.Limits{})
	for kind := checkpoint.HeaderSection; kind != checkpoint.ShardSection; {
		s, err := in.Next()
		if err != nil {
			return err
		}
		kind = s.Kind
	}
	u.head = in.Summary()
	switch old := u.cut.earlier[u.group]; u.head.Since {
	case 0:
		u.cut.full = true
	case old.Version.LSN():
		u.previous = old.Last
	default:
		return fmt.Errorf("the file of group %s does not continue %v", u.group, old.Version)
	}
	return nil
}

var errPutEnded = errors.New("the store has not read the whole file")

func (u *upload) beginStream() error {
	if err := u.readHead(); err != nil {
		return err
	}
	r, w := io.Pipe()
	content := io.MultiReader(bytes.NewReader(u.buffer), r)
	name := u.object(u.cut.state.Timeline)
	u.cut.held -= len(u.buffer)
	u.buffer, u.stream, u.stored = nil, w, make(chan error, 1)
	u.cut.puts.Go(func() {
		// Both ends return when the cut ends, even if the store is stuck.
		defer context.AfterFunc(u.ctx, func() { r.CloseWithError(context.Cause(u.ctx)) })()
		err := u.cut.store.Put(u.ctx, name, content)
		r.CloseWithError(cmp.Or(err, errPutEnded))
		u.stored <- err
	})
	return nil
}

// Close waits until a file that streams is stored.
func (u *upload) Close() error {
	if u.stream == nil {
		return nil
	}
	defer u.noteWait(time.Now())
	u.stream.Close()
	select {
	case err := <-u.stored:
		return err
	case <-u.ctx.Done():
		return context.Cause(u.ctx)
	}
}

// CloseWithError makes the Put fail. BackupCluster calls it for a file that is not whole.
func (u *upload) CloseWithError(err error) error {
	if u.stream != nil {
		// Only the text: a store could take a wrapped io.EOF for the end.
		u.stream.CloseWithError(errors.New(err.Error()))
	}
	return nil
}
