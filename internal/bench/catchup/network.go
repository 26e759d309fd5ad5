package catchup

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	hosts = 3
	// stranger stands for a dialler that has not said which host it is, as PostgreSQL never does.
	stranger = hosts
)

// network has a proxy in front of each host. A proxy learns who has dialled from the first bytes,
// because a host greets with its own address.
type network struct {
	front, behind []string

	received [hosts + 1]atomic.Int64
	// cut holds back all bytes from and to a host. None is lost, because TCP would repeat it.
	cut [hosts + 1]atomic.Bool

	stop    context.CancelFunc
	running sync.WaitGroup
}

// newNetwork listens on the first half of addrs, and passes connections on to the second half.
func newNetwork(ctx context.Context, addrs []string) (*network, error) {
	n := &network{front: addrs[:hosts], behind: addrs[hosts:]}
	ctx, n.stop = context.WithCancel(ctx)
	for host, addr := range n.front {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			n.close()
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = l.Close() })
		n.running.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				n.running.Go(func() { n.relay(ctx, conn, host) })
			}
		})
	}
	return n, nil
}

func (n *network) close() {
	n.stop()
	n.running.Wait()
}

// relay serves one connection to a host.
func (n *network) relay(ctx context.Context, near net.Conn, to int) {
	defer near.Close()
	far, err := net.Dial("tcp", n.behind[to])
	if err != nil {
		return
	}
	defer far.Close()
	closeBoth := func() { _, _ = near.Close(), far.Close() }
	defer context.AfterFunc(ctx, closeBoth)()

	var from atomic.Int32
	from.Store(stranger)
	awaitLink := func() {
		for (n.cut[to].Load() || n.cut[from.Load()].Load()) && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
	}
	forth := func(data []byte) {
		for host, addr := range n.front {
			if from.Load() == stranger && host != to && bytes.Contains(data, []byte(addr)) {
				from.Store(int32(host))
			}
		}
		awaitLink()
		n.received[to].Add(int64(len(data)))
	}
	back := func(data []byte) {
		awaitLink()
		n.received[from.Load()].Add(int64(len(data)))
	}
	var both sync.WaitGroup
	both.Go(func() { carry(near, far, forth, closeBoth) })
	both.Go(func() { carry(far, near, back, closeBoth) })
	both.Wait()
}

// carry passes on one direction of a connection, and then its end. It calls before with each piece.
func carry(from, to net.Conn, before func([]byte), fail func()) {
	buffer := make([]byte, 128<<10)
	for {
		size, _ := from.Read(buffer)
		before(buffer[:size])
		if size == 0 {
			_ = to.(*net.TCPConn).CloseWrite()
			return
		}
		if _, err := to.Write(buffer[:size]); err != nil {
			fail()
			return
		}
	}
}
