//go:build heavy

package kvctl

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// run carries out a command line in the real environment.
func run(ctx context.Context, args []string, in io.Reader, out, errs io.Writer) int {
	return runLine(ctx, &console.Console{In: in, Out: out, Errs: errs, Getenv: os.Getenv}, args)
}

// deskToken admits to the servers of a desk.
const deskToken = "secret-of-the-tests"

// desk runs kvctl against HTTP servers on pipes, so that it works in virtual time.
type desk struct {
	*testing.T
	env     map[string]string
	servers map[string]*pipeListener
}

func newDesk(t *testing.T) *desk {
	return &desk{t, map[string]string{"KVCTL_TOKEN": deskToken}, map[string]*pipeListener{}}
}

// atDesk runs f with a cluster that open makes.
func atDesk(t *testing.T, open func(testing.TB, int, ...kvtest.Option) *kvtest.Cluster, nodes int,
	f func(*desk, *kvtest.Cluster),
) {
	kvtest.Bubble(t, func(t *testing.T) {
		d, c := newDesk(t), open(t, nodes)
		for i := range nodes {
			d.serve(kvtest.ID(i), deskAdmin(c.Node(i)))
		}
		f(d, c)
	})
}

func deskAdmin(n *kv.Node) http.Handler {
	return kvhttp.Admin(n, kvhttp.AdminOptions{Token: deskToken})
}

// serve starts or replaces a server. Its time-outs are shorter than many orders.
func (d *desk) serve(host string, h http.Handler) {
	if d.servers[host] == nil {
		d.env["KVCTL_ADDR"] += ",http://" + host
	}
	l := &pipeListener{conns: make(chan net.Conn)}
	l.open, l.stop = context.WithCancel(context.Background())
	d.servers[host] = l
	server := &http.Server{Handler: h, ReadTimeout: time.Second, WriteTimeout: time.Second}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	d.Cleanup(func() {
		_ = server.Shutdown(context.Background())
		serving.Wait()
	})
}

type pipeListener struct {
	conns chan net.Conn
	open  context.Context
	stop  context.CancelFunc
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{} }
func (l *pipeListener) Close() error   { l.stop(); return nil }

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (d *desk) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	l := d.servers[host]
	if l == nil || l.open.Err() != nil {
		return nil, errors.New("connection refused")
	}
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.open.Done(): // the server has stopped since the check above
		return nil, errors.New("connection refused")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// kvctl runs a command line without input. It checks the exit status, and words of the output.
func (d *desk) kvctl(line string, status int, says ...string) string {
	d.Helper()
	return d.typing(strings.NewReader(""), line, status, says...)
}

func (d *desk) typing(in io.Reader, line string, status int, says ...string) string {
	d.Helper()
	var out strings.Builder
	got := runLine(d.Context(), d.console(in, &out, &out), strings.Split(line, " "))
	d.Logf("$ kvctl %s\n%s", line, &out)
	if got != status {
		d.Fatalf("exit status %d, want %d", got, status)
	}
	for _, words := range says {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), words) {
			d.Fatalf("%q is missing", words)
		}
	}
	return out.String()
}

func (d *desk) console(in io.Reader, out, errs io.Writer) *console.Console {
	c := &console.Console{In: in, Out: out, Errs: errs, Getenv: func(k string) string {
		return d.env[k]
	}}
	if d.servers != nil {
		c.Dial = d.dial
	}
	return c
}

// meanwhile is an input that is empty, and calls a function when it is read.
type meanwhile func()

func (f meanwhile) Read([]byte) (int, error) { f(); return 0, io.EOF }

// countIf returns 1 for true, and 0 for false.
func countIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

// yesAfter calls f while kvctl asks, and then agrees once.
func yesAfter(f func()) io.Reader {
	return io.MultiReader(meanwhile(f), strings.NewReader("yes\n"))
}

func (d *desk) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *desk) set(n *kv.Node, key string) {
	d.Helper()
	d.must(n.Set(d.Context(), []byte(key), []byte("value")))
}

func (d *desk) reads(n *kv.Node, key string, want error) {
	d.Helper()
	if _, err := n.Get(d.Context(), []byte(key)); !errors.Is(err, want) {
		d.Fatalf("reading %s: %v, want %v", key, err, want)
	}
}

func (d *desk) holds(n *kv.Node, keys int64) {
	d.Helper()
	if s := n.Status(); s.Keys != keys {
		d.Fatalf("%s holds %d keys, want %d", s.ID, s.Keys, keys)
	}
}
