//go:build heavy

package sqlcmd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

const rigToken, rigReadToken = "secret-of-the-tests", "another-secret-that-only-reads"

// rig runs the command against nodes whose HTTP servers are on pipes, so that it works in virtual
// time.
type rig struct {
	testing.TB
	n       *kv.Node // the first one
	env     map[string]string
	servers map[string]*pipeServer
	// onDial may be nil. It gets each connection of the command, of which each has one request.
	onDial func(net.Conn) (net.Conn, error)
}

// onNode calls f with a rig on one node.
func onNode(t *testing.T, f func(*rig)) {
	kvtest.Bubble(t, func(t *testing.T) { f(newRig(t, kvtest.NewGroup(t, 1).Node(0))) })
}

func newRig(t testing.TB, nodes ...*kv.Node) *rig {
	r := &rig{TB: t, n: nodes[0], env: map[string]string{"KVCTL_TOKEN": rigToken},
		servers: map[string]*pipeServer{}}
	for i, n := range nodes {
		s := &pipeServer{conns: make(chan net.Conn)}
		s.open, s.stop = context.WithCancel(context.Background())
		s.Handler = kvhttp.Admin(n, kvhttp.AdminOptions{Token: rigToken, ReadToken: rigReadToken})
		var serving sync.WaitGroup
		serving.Go(func() { _ = s.Serve(pipeListener{s}) })
		t.Cleanup(func() {
			_ = s.Shutdown(context.Background())
			serving.Wait()
		})
		r.servers[kvtest.ID(i)] = s
		r.env["KVCTL_ADDR"] += ",http://" + kvtest.ID(i)
	}
	return r
}

type pipeServer struct {
	http.Server
	conns chan net.Conn
	open  context.Context
	stop  context.CancelFunc
}

type pipeListener struct{ s *pipeServer }

func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }
func (l pipeListener) Close() error   { l.s.stop(); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.s.conns:
		return conn, nil
	case <-l.s.open.Done():
		return nil, net.ErrClosed
	}
}

var errRefused = errors.New("connection refused")

func (r *rig) dial(_ context.Context, _, addr string) (near net.Conn, err error) {
	host, _, _ := net.SplitHostPort(addr)
	near, far := net.Pipe()
	if r.onDial != nil {
		if near, err = r.onDial(near); err != nil {
			return nil, err
		}
	}
	select {
	case r.servers[host].conns <- far:
		return near, nil
	case <-r.servers[host].open.Done():
		return nil, errRefused
	}
}

// The steps of a run are its writes, which have the odd numbers, and the first request after each.
// A batch has two writes: its order, and the deletion of its answer. So in a statement of two
// batches, the tries end at step 8.
const firstRealBatch, lastStep = 9, 15

var (
	errCutOff     = errors.New("no request arrives any more")
	errAnswerLost = errors.New("the request arrives, and its answer does not")
)

// atSteps calls f before the request of each step of the next run. f may return the errors above,
// also joined.
func (r *rig) atSteps(f func(step int) error) {
	s := &stepper{f: f}
	r.onDial = func(c net.Conn) (net.Conn, error) {
		if s.isCutOff.Load() {
			return nil, errRefused
		}
		return &steppingConn{Conn: c, stepper: s}, nil
	}
}

type stepper struct {
	f        func(step int) error
	step     atomic.Int64
	isCutOff atomic.Bool
}

type steppingConn struct {
	net.Conn
	*stepper
	begun  bool
	isDeaf atomic.Bool
}

func (c *steppingConn) Write(request []byte) (int, error) {
	if c.begun {
		return c.Conn.Write(request)
	}
	c.begun = true
	last := c.step.Load()
	switch {
	case bytes.Contains(request, []byte("/write HTTP/1.1")):
		c.step.Store((last + 1) | 1)
	case last%2 == 1:
		c.step.Add(1)
	default:
		return c.Conn.Write(request)
	}
	fault := c.f(int(c.step.Load()))
	c.isCutOff.Store(errors.Is(fault, errCutOff))
	c.isDeaf.Store(errors.Is(fault, errAnswerLost))
	if fault != nil && !c.isDeaf.Load() {
		return 0, fault
	}
	return c.Conn.Write(request)
}

func (c *steppingConn) Read(answer []byte) (int, error) {
	n, err := c.Conn.Read(answer)
	if c.isDeaf.Load() {
		return 0, errAnswerLost
	}
	return n, err
}

// result is what a run of the command has printed, and its exit status.
type result struct {
	out, errs string
	status    int
}

// run runs the command. The last argument is the statement.
func (r *rig) run(ctx context.Context, in io.Reader, args ...string) result {
	var out, errs strings.Builder
	c := &console.Console{In: in, Out: &out, Errs: &errs, Dial: r.dial,
		Getenv: func(name string) string { return r.env[name] }}
	flags, action := Command().Flags(c)
	err := flags.Parse(args)
	if err == nil {
		err = action(ctx, c, flags.Args())
	}
	status := c.Exit(Command(), err)
	return result{out.String(), errs.String(), status}
}

// typing runs the command with an input, and checks its exit status and words of its messages.
func (r *rig) typing(in io.Reader, args []string, status int, says ...string) result {
	r.Helper()
	got := r.run(r.Context(), in, args...)
	said := strings.Join(strings.Fields(got.errs), " ")
	isMissing := func(words string) bool { return !strings.Contains(said, words) }
	if got.status != status || slices.ContainsFunc(says, isMissing) {
		r.Fatalf("%.500q\nhas the exit status %d, want %d and %q:\n%.3000s\n%.1000s", args,
			got.status, status, says, got.errs, got.out)
	}
	return got
}

// sql runs a statement with -yes.
func (r *rig) sql(statement string, status int, says ...string) result {
	r.Helper()
	return r.typing(strings.NewReader(""), []string{"-yes", statement}, status, says...)
}

// agreeing runs a statement, calls f during its question, and then types yes.
func (r *rig) agreeing(f func(), statement string, status int, says ...string) result {
	r.Helper()
	in := io.MultiReader(meanwhile(f), strings.NewReader("yes\n"))
	return r.typing(in, []string{statement}, status, says...)
}

// meanwhile is an input that is empty, and calls a function when it is read.
type meanwhile func()

func (f meanwhile) Read([]byte) (int, error) { f(); return 0, io.EOF }

// selects checks the rows of a query, as CSV without quotes, and with spaces between the rows.
func (r *rig) selects(query, want string) {
	r.Helper()
	out := r.typing(nil, []string{"-csv", "-exact", query}, 0).out
	_, rows, _ := strings.Cut(strings.TrimSpace(out), "\n")
	if got := strings.NewReplacer("\n", " ", `"`, "").Replace(rows); got != want {
		r.Fatalf("%s\ngives %s\nwant  %s", query, got, want)
	}
}

func (r *rig) prepare(tables ...interface {
	Prepare(context.Context, *kv.Node) error
}) {
	r.Helper()
	for _, t := range tables {
		testkit.Must(r, t.Prepare(r.Context(), r.n))
	}
}

// put stores records, in one transaction for each 200.
func put[T any](r *rig, table *kvtable.Table[T], records ...T) {
	r.Helper()
	for some := range slices.Chunk(records, 200) {
		testkit.Must(r, r.n.Transact(r.Context(), func(tx *kv.Tx) (err error) {
			for _, v := range some {
				err = errors.Join(err, table.Put(tx, v))
			}
			return err
		}))
	}
}

// all returns the records of a table.
func all[T any](r *rig, table *kvtable.Table[T]) (records []T) {
	r.Helper()
	for v, err := range table.All(r.n.Reader(r.Context(), kv.Linearizable()), kvtable.Query{}) {
		testkit.Must(r, err)
		records = append(records, v)
	}
	return records
}

// isSound checks that the indexes and sums of a table need no repair.
func isSound[T any](r *rig, table *kvtable.Table[T]) {
	r.Helper()
	report, err := table.Check(r.Context(), r.n)
	if err != nil || report != (kvtable.Report{Records: report.Records}) {
		r.Fatalf("Check: %+v, %v", report, err)
	}
}

// account and payment are the records of most tests.
type (
	account struct {
		ID      int64
		Email   string
		Cents   int64
		Visits  int64
		Sponsor *int64
	}
	payment struct{ ID, Account int64 }
)

// bank has accounts with a unique address and a sum. Each may refer to another one.
type bank struct {
	accounts *kvtable.Table[account]
	payments *kvtable.Table[payment] // go with their account
	loans    *kvtable.Table[payment] // protect it
}

func newBank() bank {
	K := kvtable.K
	id, owner := func(p payment) kvtable.Key { return K(p.ID) },
		func(p payment) kvtable.Key { return K(p.Account) }
	b := bank{kvtable.New("accounts", func(a account) kvtable.Key { return K(a.ID) }),
		kvtable.New("payments", id), kvtable.New("loans", id)}
	b.accounts.Unique("email", func(a account) kvtable.Key { return K(a.Email) })
	b.accounts.Sum("cents", func(a account) (kvtable.Key, int64) { return K(a.ID % 3), a.Cents })
	kvtable.Refer(b.accounts, "sponsor", b.accounts,
		func(a account) kvtable.Key { return K(a.Sponsor) }, kvtable.Cascade)
	kvtable.Refer(b.payments, "account", b.accounts, owner, kvtable.Cascade)
	kvtable.Refer(b.loans, "account", b.accounts, owner, kvtable.Restrict)
	return b
}

// openBank prepares a bank with accounts from 1 on, whose addresses are their IDs.
func (r *rig) openBank(accounts int) bank {
	r.Helper()
	b := newBank()
	r.prepare(b.accounts, b.payments, b.loans)
	var records []account
	for id := range int64(accounts) {
		records = append(records, account{ID: id + 1, Email: strconv.FormatInt(id+1, 10)})
	}
	put(r, b.accounts, records...)
	return b
}
