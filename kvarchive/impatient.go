package kvarchive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"sync"
	"sync/atomic"
	"time"
)

// stallLimit is how long a store may make no progress.
const stallLimit = time.Minute

var errStalled = fmt.Errorf("%w: the store has stood still for %v or longer",
	context.DeadlineExceeded, stallLimit)

// impatient is a Store whose calls end when they make no progress.
type impatient struct {
	Store
	// completion is how long Put may take after it has read all. Some stores then take minutes, so
	// it doubles each time that it was too short.
	completion *atomic.Int64
}

func newImpatient(s Store) impatient {
	if already, ok := s.(impatient); ok {
		return already
	}
	out := impatient{s, new(atomic.Int64)}
	out.completion.Store(int64(stallLimit))
	return out
}

const maxCompletion = time.Hour

// hangLimit is how long a call that has stood still may take to heed its context.
const hangLimit = 10 * time.Second

var errHangs = errors.New("a call of the store hangs, as on a mount whose server is away")

type hangKey struct{}

// onHang returns a context for calls of the store. A system call on a hung mount heeds no context,
// so nothing can end it. f then gets errHangs, and nil if the call returns after all. f must not
// wait.
func onHang(ctx context.Context, f func(error)) context.Context {
	return context.WithValue(ctx, hangKey{}, f)
}

// stallWatch ends its context unless it is told of progress.
type stallWatch struct {
	ctx   context.Context
	timer *time.Timer
	stop  func()
}

func watchStall(ctx context.Context) stallWatch {
	hangs, _ := ctx.Value(hangKey{}).(func(error))
	ctx, cancel := context.WithCancelCause(ctx)
	returned := make(chan struct{})
	timer := time.AfterFunc(stallLimit, func() {
		cancel(errStalled)
		if hangs == nil {
			return
		}
		select {
		case <-returned:
		case <-time.After(hangLimit):
			hangs(errHangs)
			<-returned
			hangs(nil)
		}
	})
	return stallWatch{ctx, timer, sync.OnceFunc(func() {
		timer.Stop()
		cancel(nil)
		close(returned)
	})}
}

// explain replaces "context canceled" by its cause.
func (w stallWatch) explain(call, name string, err error) error {
	if err == nil {
		return nil
	}
	if w.ctx.Err() != nil {
		err = context.Cause(w.ctx)
	}
	return fmt.Errorf("%s %s: %w", call, name, err)
}

func (s impatient) Put(ctx context.Context, name string, r io.Reader) error {
	w := watchStall(ctx)
	defer w.stop()
	content := &putReader{r: r, timer: w.timer, completion: time.Duration(s.completion.Load())}
	err := w.explain("put", name, s.Store.Put(w.ctx, name, content))
	// The flush of a large file heeds no context, and may succeed after its host has given up.
	late := content.size.Load() > fileBuffer && errors.Is(context.Cause(w.ctx), errStalled)
	if (late || errors.Is(err, errStalled)) && content.ended.Load() {
		s.completion.Store(int64(min(2*content.completion, maxCompletion)))
	}
	return err
}

// putReader stops the timer while the store waits for it.
type putReader struct {
	r          io.Reader
	timer      *time.Timer
	completion time.Duration
	ended      atomic.Bool
	size       atomic.Int64
}

func (p *putReader) Read(b []byte) (int, error) {
	p.timer.Stop()
	n, err := p.r.Read(b)
	p.size.Add(int64(n))
	p.ended.Store(err == io.EOF)
	if err == io.EOF {
		p.timer.Reset(p.completion)
	} else {
		p.timer.Reset(stallLimit)
	}
	return n, err
}

func (s impatient) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	w := watchStall(ctx)
	r, err := s.Store.Get(w.ctx, name)
	if err != nil {
		defer w.stop()
		return nil, w.explain("get", name, err)
	}
	w.timer.Stop()
	return watchedReader{r, w, name}, nil
}

// watchedReader runs the timer only while it waits for the store.
type watchedReader struct {
	io.ReadCloser
	watch stallWatch
	name  string
}

func (r watchedReader) Read(b []byte) (int, error) {
	r.watch.timer.Reset(stallLimit)
	defer r.watch.timer.Stop()
	n, err := r.ReadCloser.Read(b)
	switch {
	case err == nil, err == io.EOF:
		return n, err
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		// Only the text: a connection that breaks must not look like a file that is too short.
		err = fmt.Errorf("the download has broken off: %v", err)
	}
	return n, r.watch.explain("get", r.name, err)
}

func (r watchedReader) Close() error {
	defer r.watch.stop()
	return r.ReadCloser.Close()
}

func (s impatient) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		w := watchStall(ctx)
		defer w.stop()
		for o, err := range s.Store.List(w.ctx, prefix) {
			if !yield(o, w.explain("list", prefix, err)) {
				return
			}
			w.timer.Reset(stallLimit)
		}
	}
}

func (s impatient) Delete(ctx context.Context, name string) error {
	w := watchStall(ctx)
	defer w.stop()
	return w.explain("delete", name, s.Store.Delete(w.ctx, name))
}
