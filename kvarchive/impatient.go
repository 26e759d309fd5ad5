package kvarchive

import (
	"context"
	"fmt"
	"io"
	"iter"
	"time"
)

// stallLimit is how long a store may make no progress.
const stallLimit = time.Minute

var errStalled = fmt.Errorf("%w: the store has stood still for %v",
	context.DeadlineExceeded, stallLimit)

// impatient is a Store whose calls end when they make no progress. Get is for manifests only: all
// of the object must arrive within the limit.
type impatient struct{ Store }

// stallWatch ends its context unless it is told of progress.
type stallWatch struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func watchStall(ctx context.Context) stallWatch {
	ctx, cancel := context.WithCancelCause(ctx)
	return stallWatch{ctx, cancel, time.AfterFunc(stallLimit, func() { cancel(errStalled) })}
}

// Write notes progress.
func (w stallWatch) Write(b []byte) (int, error) {
	w.timer.Reset(stallLimit)
	return len(b), nil
}

func (w stallWatch) stop() {
	w.timer.Stop()
	w.cancel(nil)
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
	return w.explain("put", name, s.Store.Put(w.ctx, name, io.TeeReader(r, w)))
}

func (s impatient) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	w := watchStall(ctx)
	r, err := s.Store.Get(w.ctx, name)
	if err != nil {
		defer w.stop()
		return nil, w.explain("get", name, err)
	}
	return watchedReader{r, w}, nil
}

type watchedReader struct {
	io.ReadCloser
	watch stallWatch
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
