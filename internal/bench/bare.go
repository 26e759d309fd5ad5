package main

import (
	"bufio"
	"context"
	"hash/crc32"
	"io"
	"net"
	"runtime"
	"sync"
)

// The bare lanes are yardsticks, not peers. They send the same requests over as many connections as
// this library does, into a map, and do nothing else: no checksums, log, leases, deadlines or
// handling of errors. So they show what the machine and the Go runtime leave room for.

// bareWriter writes what many goroutines give it, with one system call for all that is waiting.
type bareWriter struct {
	mu   sync.Mutex
	buf  []byte
	work chan struct{}
}

// add queues a key and a value. If it is not nil, also is called while their order is fixed.
func (w *bareWriter) add(k, v []byte, also func()) {
	w.mu.Lock()
	w.buf = append(w.buf, byte(len(k)), byte(len(v)))
	w.buf = append(append(w.buf, k...), v...)
	if also != nil {
		also()
	}
	w.mu.Unlock()
	select {
	case w.work <- struct{}{}:
	default:
	}
}

func (w *bareWriter) run(ctx context.Context, c net.Conn) {
	var batch []byte
	for {
		select {
		case <-w.work:
		case <-ctx.Done():
			return
		}
		runtime.Gosched() // others are about to add
		w.mu.Lock()
		batch, w.buf = w.buf, batch[:0]
		w.mu.Unlock()
		if len(batch) > 0 {
			_, _ = c.Write(batch)
		}
	}
}

// bareRead calls f with each key and value that arrives, until the connection is closed.
func bareRead(c net.Conn, f func(k, v []byte)) {
	r := bufio.NewReaderSize(c, 16<<10)
	var buf [2 * 256]byte
	for {
		if _, err := io.ReadFull(r, buf[:2]); err != nil {
			return
		}
		k, v := int(buf[0]), int(buf[1])
		if _, err := io.ReadFull(r, buf[:k+v]); err != nil {
			return
		}
		f(buf[:k], buf[k:k+v])
	}
}

// bareLink is a connection to a map. Answers come in the order of the requests.
type bareLink struct {
	out     *bareWriter
	waiting chan chan int
	spare   sync.Pool
}

// call sets a key, or gets it if v is empty. It returns the size of the answer.
func (l *bareLink) call(k, v []byte) int {
	done := l.spare.Get().(chan int)
	defer l.spare.Put(done)
	l.out.add(k, v, func() { l.waiting <- done })
	return <-done
}

// openBareLink connects to a map over loopback. Everything ends with the lane.
func openBareLink(e *env, m *shardedMap) (*bareLink, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return nil, err
	}
	far, err := l.Accept()
	if err != nil {
		near.Close()
		return nil, err
	}
	link := &bareLink{out: &bareWriter{work: make(chan struct{}, 1)}}
	link.waiting = make(chan chan int, forwardWorkers)
	link.spare.New = func() any { return make(chan int, 1) }
	back := &bareWriter{work: make(chan struct{}, 1)}
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	e.cleanup(func() { cancel(); near.Close(); far.Close(); all.Wait() })
	all.Go(func() { link.out.run(ctx, near) })
	all.Go(func() { back.run(ctx, far) })
	all.Go(func() { bareRead(near, func(_, v []byte) { <-link.waiting <- len(v) }) })
	all.Go(func() { bareRead(far, func(k, v []byte) { back.add(nil, m.serve(k, v), nil) }) })
	return link, nil
}

// serve sets a key, or gets it if v is empty.
func (m *shardedMap) serve(k, v []byte) []byte {
	if len(v) == 0 {
		return m.Get(k)
	}
	m.Set(k, v)
	return nil
}

// forwardBare has three maps, each with a link to the two others.
func forwardBare(ctx context.Context, e *env) (figures, error) {
	var maps [members]*shardedMap
	for i := range maps {
		maps[i] = newShardedMap()
	}
	var doors []entrance
	for here := range members {
		var links [members]*bareLink
		for there := range members {
			if there == here {
				continue
			}
			var err error
			if links[there], err = openBareLink(e, maps[there]); err != nil {
				return nil, err
			}
		}
		call := func(k, v []byte) int {
			if l := links[crc32.ChecksumIEEE(k)%members]; l != nil {
				return l.call(k, v)
			}
			return len(maps[here].serve(k, v))
		}
		doors = append(doors, entrance{
			set: func(_ context.Context, k, v []byte) error { call(k, v); return nil },
			get: func(_ *hand, k []byte) (int, error) { return call(k, nil), nil },
		})
	}
	return through(ctx, e, forwardOps, doors)
}

// bareInSync writes to a map here, and waits until a second one has the write.
func bareInSync(_ context.Context, e *env) (setter, error) {
	here := newShardedMap()
	link, err := openBareLink(e, newShardedMap())
	return func(_ context.Context, k, v []byte) error {
		here.Set(k, v)
		link.call(k, v)
		return nil
	}, err
}
