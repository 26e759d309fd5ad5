package kvhost

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
)

// An event stream or a WebSocket never finishes by itself, and its client connects again. So a stop
// ends it at once, while other requests get time to finish. Only a GET counts: a stream that
// answers a POST is the result of that request, and a client cannot simply ask for it again.

const eventStream = "text/event-stream"

// endingStreams returns a handler that ends the context of a stream when stop ends.
func endingStreams(stop context.Context, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			next.ServeHTTP(w, r)
			return
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		watched := &streamWriter{http1Writer: w.(http1Writer), stop: stop, cancel: cancel}
		defer watched.release()
		if r.Header.Get("Accept") == eventStream { // it may not have an event to send yet
			watched.endAtStop()
		}
		next.ServeHTTP(watched, r.WithContext(ctx))
	})
}

// http1Writer has all that net/http gives a handler of HTTP/1, the only protocol of Serve. Routers
// and WebSocket libraries assert these methods, so a wrapper must keep each.
type http1Writer interface {
	http.ResponseWriter
	http.Flusher
	http.Hijacker
	io.ReaderFrom
	io.StringWriter
	FlushError() error
	CloseNotify() <-chan bool
}

// streamWriter notices that an answer is a stream. As any ResponseWriter, it is for one goroutine
// at a time.
type streamWriter struct {
	http1Writer
	stop   context.Context
	cancel func()      // ends the request's context
	detach func() bool // from stop; nil unless the answer is a stream
}

func (w *streamWriter) endAtStop() {
	if w.detach == nil {
		w.detach = context.AfterFunc(w.stop, w.cancel)
	}
}

func (w *streamWriter) release() {
	if w.detach != nil {
		w.detach()
	}
}

// Flush implements http.Flusher.
func (w *streamWriter) Flush() { _ = w.FlushError() }

// FlushError is what http.ResponseController calls in place of Flush.
func (w *streamWriter) FlushError() error {
	if strings.HasPrefix(w.Header().Get("Content-Type"), eventStream) {
		w.endAtStop()
	}
	return w.http1Writer.FlushError()
}

// Hijack implements http.Hijacker.
func (w *streamWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.endAtStop()
	return w.http1Writer.Hijack()
}

// Unwrap lets http.ResponseController set deadlines.
func (w *streamWriter) Unwrap() http.ResponseWriter { return w.http1Writer }
