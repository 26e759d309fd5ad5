//go:build unix

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"net/rpc"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/transport"
)

// childEnv tells a process of this test binary to be a node, and how.
const childEnv = "HESSONITE_CHAOS_NODE"

// childArg is all that a process is told.
type childArg struct {
	ID, Addr, Control, Dir string
	Peers                  []consensus.Peer
	Voter                  bool              // one that was added, not one of the first
	lives                  int               // how often it was replaced
	Via                    map[string]string // by the address of a peer: its proxy, where the link begins
	Asks                   bool              // its parent answers its system calls from the start
	Host                   *hostArg          // if set, it runs on kvhost
	Advertise              string            // of a host that is no peer
}

func (a childArg) raftDir() string { return filepath.Join(a.Dir, "raft") }
func (a childArg) dataDir() string { return filepath.Join(a.Dir, "data") }

const group = "chaos"

// through is a transport whose links to peers lead through proxies.
type through struct {
	transport.Transport
	via map[string]string
}

func (t through) Dial(ctx context.Context, to transport.Peer, p transport.Protocol) (transport.Stream, error) {
	if addr, ok := t.via[to.Addr]; ok {
		to.Addr = addr
	}
	return t.Transport.Dial(ctx, to, p)
}

// child is the process of a node.
type child struct {
	dir    string
	node   *kv.Node
	coord  *consensus.Coordinator
	closed chan struct{}
	once   sync.Once
}

func runChild(text string) {
	var a childArg
	if err := json.Unmarshal([]byte(text), &a); err != nil {
		fail(err)
	}
	logFile, err := os.OpenFile(filepath.Join(a.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		fail(err)
	}
	if a.Asks {
		if err := handOver(); err != nil {
			fail(err)
		}
	}
	log := hclog.New(&hclog.LoggerOptions{Output: logFile, Level: hclog.Debug})
	if a.Host != nil {
		runHost(a, log)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	tcp, err := transport.ListenTCP(a.Addr, transport.TCPOptions{NodeID: cluster.NodeID(a.ID), ClusterID: group})
	if err != nil {
		fail(err)
	}
	t := through{tcp, a.Via}
	c, err := consensus.Open(ctx, consensus.Options{ID: a.ID, Dir: a.raftDir(), Transport: t, Peers: a.Peers, Voter: a.Voter, Logger: log})
	if err != nil {
		fail(err)
	}
	n, err := kv.Open(ctx, kv.Options{
		ID: a.ID, Dir: a.dataDir(), Transport: t, Coordinator: c, Logger: log, Sync: kv.SyncNever,
	})
	if err != nil {
		fail(err)
	}
	h := &child{dir: a.Dir, node: n, coord: c, closed: make(chan struct{})}
	l := offer(a.Control, &service{h})
	go func() { _ = n.Join(context.Background(), group) }()
	<-h.closed
	time.Sleep(50 * time.Millisecond) // for the answer
	if err := errors.Join(c.Close(), tcp.Close(), l.Close()); err != nil {
		fail(err)
	}
}

// offer lets the parent call the methods of a service.
func offer(addr string, service any) net.Listener {
	s := rpc.NewServer()
	if err := s.RegisterName("Node", service); err != nil {
		fail(err)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		fail(err)
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.ServeConn(conn)
		}
	}()
	return l
}

// How a process ends that was told an error. A crash, or log.Fatal of a library, ends it otherwise.
const (
	refusal = 3
	damaged = 4 // its data is damaged: it has to sync into an empty directory
)

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	if errors.Is(err, kv.ErrDamaged) {
		os.Exit(damaged)
	}
	os.Exit(refusal)
}

const bulkBytes = 250_000 // of a batch

// service is what the parent can ask of a process.
type service struct{ h *child }

// Ask lets the parent answer the system calls of this process from now on.
func (s *service) Ask(_ int, _ *int) error { return handOver() }

// Op is one operation of a client.
type Op struct {
	Kind    string // get, look, set, local, delete, cas, swap, transfer, bulk
	Size    int    // of what a set writes behind Value, and a blank
	Key     string
	Value   string
	Old     string
	Amount  int
	Timeout time.Duration
}

// Result is what came of it. Err is "" for done, "conflict", "absent", "unknown", or "failed": it
// has not happened.
type Result struct {
	Err, Text string
	Value     string
	Found     bool   // of a swap: Value is what it found
	Epoch     uint64 // of a write: in which it was acknowledged
}

func (r *Result) set(err error) {
	switch {
	case err == nil:
	case errors.Is(err, kv.ErrUnconfirmed):
		r.Err = "unknown"
	case errors.Is(err, kv.ErrConflict):
		r.Err = "conflict"
	case errors.Is(err, kv.ErrNotFound):
		r.Err = "absent"
	default:
		r.Err = "failed"
	}
	if err != nil {
		r.Text = err.Error()
	}
}

// Do carries an operation out.
func (s *service) Do(op Op, r *Result) error {
	ctx, cancel := context.WithTimeout(context.Background(), op.Timeout)
	defer cancel()
	n := s.h.node
	switch op.Kind {
	case "get":
		v, err := n.Get(ctx, []byte(op.Key), kv.Linearizable())
		r.Value = string(v)
		r.set(err)
	case "look":
		v, err := n.Get(ctx, []byte(op.Key), kv.LocalOnly())
		r.Value = string(v)
		r.set(err)
	case "set", "local":
		var opts []kv.WriteOption
		if op.Kind == "local" {
			opts = append(opts, kv.AckLocal(), kv.LocalOnly())
		}
		value := []byte(op.Value)
		if op.Size > 0 {
			value = append(append(value, ' '), make([]byte, op.Size)...)
		}
		var v kv.Version
		r.set(n.Set(ctx, []byte(op.Key), value, append(opts, kv.WriteVersion(&v))...))
		r.Epoch = uint64(v.Epoch())
	case "bulk":
		var b kv.Batch
		for i := range bulkBytes / op.Size {
			b.Set(fmt.Append(nil, op.Key, i), append([]byte(op.Value), make([]byte, op.Size)...))
		}
		_, err := n.Write(ctx, &b)
		r.set(err)
	case "cas":
		r.set(n.CompareAndSet(ctx, []byte(op.Key), []byte(op.Old), []byte(op.Value)))
	case "delete":
		r.set(n.Delete(ctx, []byte(op.Key)))
	case "swap":
		r.set(swap(ctx, n, op, r))
	case "transfer":
		r.set(transfer(ctx, n, op))
	default:
		return fmt.Errorf("operation %q", op.Kind)
	}
	return nil
}

// swap replaces what it finds, if that is still there, and says what it was. A failed read has
// changed nothing, whatever it says.
func swap(ctx context.Context, n *kv.Node, op Op, r *Result) error {
	it, err := n.Lookup(ctx, []byte(op.Key), kv.Linearizable())
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return fmt.Errorf("read before the write: %v", err) //nolint:errorlint // its kind is of the read alone
	}
	r.Value, r.Found = string(it.Value), true
	return n.Set(ctx, []byte(op.Key), []byte(op.Value), kv.IfVersion(it.Version))
}

// transfer moves an amount from the account op.Old to op.Key, and leaves a mark under op.Value, all
// or nothing.
func transfer(ctx context.Context, n *kv.Node, op Op) error {
	from, err := n.Lookup(ctx, []byte(op.Old))
	if err != nil {
		return err
	}
	to, err := n.Lookup(ctx, []byte(op.Key))
	if err != nil {
		return err
	}
	var a, b int
	if _, err := fmt.Sscan(string(from.Value)+" "+string(to.Value), &a, &b); err != nil {
		return err
	}
	var batch kv.Batch
	batch.Require(from.Key, from.Version)
	batch.Require(to.Key, to.Version)
	batch.Set(from.Key, fmt.Append(nil, a-op.Amount))
	batch.Set(to.Key, fmt.Append(nil, b+op.Amount))
	batch.Set([]byte(op.Value), []byte("done"))
	_, err = n.Write(ctx, &batch)
	return err
}

// State is a part of a node's status.
type State struct {
	State    string
	CanWrite bool
	Epoch    uint64
	LSN      uint64
	InSync   int // of the primary: replicas in sync
	Members  int // of the group
	Leader   string
	Free     int    // slots that nobody owns, as far as the node knows
	Votes    bool   // it counts for the majority of the voters
	Fault    string // of the voter: what it says is wrong
}

// State tells how the node is.
func (s *service) State(_ int, out *State) error {
	st, voter := s.h.node.Status(), s.h.coord.Status()
	*out = State{State: st.State.String(), CanWrite: st.CanWrite, Epoch: uint64(st.Epoch), LSN: uint64(st.LSN), Leader: voter.Leader, Votes: voter.Votes,
		Free: s.h.node.View().Unowned().Len()}
	if voter.Err != nil {
		out.Fault = voter.Err.Error()
	}
	for _, r := range st.Replicas {
		if r.InSync {
			out.InSync++
		}
	}
	if g, ok := s.h.node.View().GroupNamed(group); ok {
		out.Members = len(g.Members)
	}
	return nil
}

// Dump is everything that the node itself holds.
func (s *service) Dump(_ int, out *map[string]string) error {
	*out = map[string]string{}
	for it, err := range s.h.node.Scan(context.Background(), nil, kv.EarlierData()) {
		if err != nil {
			return err
		}
		value := string(it.Value)
		if len(value) > 10_000 { // its first word, and a sum of the rest
			first, _, _ := strings.Cut(value, " ")
			value = fmt.Sprintf("%s %d %08x", first, len(value), crc32.ChecksumIEEE(it.Value))
		}
		(*out)[string(it.Key)] = it.Version.String() + " " + value
	}
	return nil
}

// Heir is who shall be primary; without a name, the best.
type Heir struct {
	ID      string
	Timeout time.Duration
}

// HandOver makes another the primary.
func (s *service) HandOver(to Heir, _ *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), to.Timeout)
	defer cancel()
	return s.h.node.HandOver(ctx, to.ID)
}

// Shutdown ends the process as a handler of SIGTERM would.
func (s *service) Shutdown(timeout time.Duration, _ *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := s.h.node.Shutdown(ctx)
	s.h.once.Do(func() { close(s.h.closed) })
	return err
}
