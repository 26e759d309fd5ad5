package catchup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/replica"
)

// HostArg is the argument with which this package starts its own program, to call ServeHost.
const HostArg = "catchup-host"

// Under writes, each host has so many writers, each of which pauses after each write.
const (
	writers     = 8
	writerPause = 100 * time.Millisecond
)

// hostConfig is the first message to a host.
type hostConfig struct {
	Data
	ID, Dir, Listen string
	Peers           []string
}

// command is each further message. The host carries it out, and answers with its state.
type command struct {
	Do       action
	Horizons storage.ShardLSNs `json:",omitzero"` // for doDigest
}

type action int

const (
	doNothing     action = iota
	doPrepare            // the table, before any write
	doLostWrites         // on a primary that is cut off
	doLaterWrites        // on its successor
	doStartWriters
	doStopWriters
	doSnapshot // of the store, in place of the last one
	doDigest   // of that snapshot
)

// state is a host's answer.
type state struct {
	Error string

	Leads, Follows bool
	Epoch          cluster.Epoch
	InSync         []string // by its view
	HasIndex       bool
	Written        int64  // bytes of the records that it has applied since its start
	Dropped        uint64 // records that its primaries have lacked, likewise
	Acknowledged   int64  // writes of its writers

	Snapshot snapshotInfo `json:",omitzero"`
	Digest   digest       `json:",omitzero"`
}

// host is the process of one host.
type host struct {
	hostConfig
	node     *kv.Node
	orders   *kvtable.Table[order]
	engine   atomic.Pointer[storage.Engine]
	captures []storage.Capture

	stopWriters  context.CancelFunc
	writers      sync.WaitGroup
	acknowledged atomic.Int64
}

// ServeHost runs a host with default options, and takes commands until its input ends.
func ServeHost(in io.Reader, out io.Writer) error {
	ctx := context.Background()
	commands, answers := json.NewDecoder(in), json.NewEncoder(out)
	h := &host{orders: newTable()}
	if err := commands.Decode(&h.hostConfig); err != nil {
		return err
	}
	o := kvhost.Options{Cluster: "bench", ID: h.ID, Dir: h.Dir, Listen: h.Listen, Peers: h.Peers,
		Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	private.Of(&o.Node).Engine = func(e storage.Engine) storage.Engine {
		h.engine.Store(&e)
		return e
	}
	opened, err := kvhost.Open(ctx, o)
	if err != nil {
		return err
	}
	h.node = opened.Node()
	for {
		var c command
		if err := commands.Decode(&c); err != nil {
			return nil // the caller has ended, and the data is of no further use
		}
		var s state
		if err := h.carryOut(ctx, c, &s); err != nil {
			s.Error = err.Error()
		}
		h.describe(&s)
		if err := answers.Encode(s); err != nil {
			return err
		}
	}
}

func (h *host) carryOut(ctx context.Context, c command, s *state) (err error) {
	switch c.Do {
	case doPrepare:
		err = h.orders.Prepare(ctx, h.node)
	case doLostWrites:
		err = h.writeInVain(ctx)
	case doLaterWrites:
		err = h.writeLater(ctx)
	case doStartWriters:
		ctx, h.stopWriters = context.WithCancel(ctx)
		for range writers {
			h.writers.Go(func() { h.keepWriting(ctx) })
		}
	case doStopWriters:
		h.stopWriters()
		h.writers.Wait()
	case doSnapshot:
		s.Snapshot, err = h.snapshot()
	case doDigest:
		s.Digest, err = h.digest(c.Horizons)
	}
	return err
}

func (h *host) describe(s *state) {
	status := h.node.Status()
	s.Leads = status.CanWrite
	s.Follows = status.State == replica.Following
	s.Epoch = status.Epoch
	s.HasIndex = status.Index.State == kv.IndexReady
	s.Written = status.Written
	s.Dropped = status.DroppedTail
	s.Acknowledged = h.acknowledged.Load()
	for _, m := range h.node.View().Groups[status.Group].InSync() {
		s.InSync = append(s.InSync, m.Node.Host())
	}
	slices.Sort(s.InSync)
}

// replace gives a record another state, or puts it back if it was deleted.
func (h *host) replace(ctx context.Context, i int) error {
	o := h.order(i)
	o.State = strconv.Itoa(rand.N(10_000))
	return h.node.Transact(ctx, func(tx *kv.Tx) error { return h.orders.Put(tx, o) })
}

// writeInVain makes writes that no replica confirms. It gives up on them before the lease ends.
func (h *host) writeInVain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var all sync.WaitGroup
	var acknowledged atomic.Bool
	for range lostWrites {
		all.Go(func() {
			if h.replace(ctx, rand.N(h.Records)) == nil {
				acknowledged.Store(true)
			}
		})
	}
	all.Wait()
	if acknowledged.Load() {
		return errors.New("a primary that is cut off has acknowledged a write")
	}
	return nil
}

func (h *host) writeLater(ctx context.Context) error {
	var all errgroup.Group
	all.SetLimit(writers)
	for range laterWrites {
		all.Go(func() error { return h.replace(ctx, rand.N(h.Records)) })
	}
	return all.Wait()
}

// keepWriting replaces, deletes and adds records. Writes may fail, because the primary changes.
func (h *host) keepWriting(ctx context.Context) {
	for ctx.Err() == nil {
		var err error
		switch i := rand.N(h.Records); rand.N(4) {
		case 0:
			key := h.order(i).key()
			err = h.node.Transact(ctx, func(tx *kv.Tx) error { return h.orders.Delete(tx, key) })
		case 1:
			err = h.replace(ctx, h.Records+i)
		default:
			err = h.replace(ctx, i)
		}
		if err == nil {
			h.acknowledged.Add(1)
		} else if ctx.Err() == nil && !errors.Is(err, kv.ErrNotFound) {
			fmt.Fprintln(os.Stderr, "a write has failed:", err)
		}
		time.Sleep(writerPause/2 + rand.N(writerPause))
	}
}
