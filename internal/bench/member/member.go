package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"time"

	"github.com/hessonite/kv/internal/bench/orders"
)

// Hosts is the number of processes.
const Hosts = 3

// Config says which member a process is, and of what cluster.
type Config struct {
	Store      string
	Host       int           // its index in Addrs
	Addrs      [Hosts]string // where the members dial each other
	Listen     string        // where this one listens, if a proxy has its place in Addrs
	ClientAddr string        // for stores that must listen for clients; nobody dials it
	Dir        string
	Flush      bool // an acknowledged write must survive a loss of power
	Spread     bool // every host leads a part of the keys, if the store can do that
	Entries    int  // a multiple of ten
	Size       int  // the mean size of a value
	Records    bool // the entries are the records of a Table
	Alone      bool // only host 0 has clients, and the store is not replicated
	Warehouses int  // if not 0, the store has the tables of package orders, with Entries items
	Screens    bool // the entries are the people of package screens
	Bookings   bool // with Screens: they are its bookings instead
	CacheBytes int  // only for kv; 0: its default

	OwnDisk     bool // Dir is a file system of its own, in memory; the process needs OwnMounts
	Regions     bool // each host is a zone, and the leader should be in that of host 0
	SidelineFar bool // writes need not wait for the farthest host
}

// Name is the name of the i-th host.
func Name(i int) string { return fmt.Sprint("h", i) }

// Index is the inverse of Name. It returns -1 for any other name.
func Index(name string) int {
	for i := range Hosts {
		if Name(i) == name {
			return i
		}
	}
	return -1
}

// Store is what the service needs. A call that a store lacks returns errors.ErrUnsupported.
type Store interface {
	Set(ctx context.Context, key string, value []byte) error
	// Get fails if the key is missing. It is linearizable, unless local allows the host's own copy.
	Get(ctx context.Context, key string, local bool) error
	// List fetches the entries of a prefix, and returns their number.
	List(ctx context.Context, prefix string, sorted bool) (int, error)
	// Count adds one to a counter.
	Count(ctx context.Context, key string) error
	// Transfer reads two balances, and changes both in one transaction.
	Transfer(ctx context.Context, from, to string) error
	// Leads reports whether this host puts the writes in order.
	Leads() bool
	// Settle waits until the store has all its copies, and moves no data.
	Settle(ctx context.Context, loaded bool) error
}

// Kind is what an Order asks for.
type Kind string

// The kinds that clients repeat.
const (
	Load       Kind = "load" // each entry once, however long that takes
	Overwrite  Kind = "overwrite"
	Read       Kind = "read"
	ReadLocal  Kind = "read local"
	List       Kind = "list"
	ListSorted Kind = "list sorted"
	Count      Kind = "count"
	Transfer   Kind = "transfer"

	ListRecords Kind = "list records" // needs Config.Records
	PutJobs     Kind = "put jobs"     // needs a Queue; the Report counts the jobs that have started
)

// Further kinds for Config.Records. ListRecords reads the first page of a tenant, and Overwrite
// changes both index keys.
const (
	ListAnywhere     Kind = "list anywhere" // a page that begins at a random score
	ListBesideWrites Kind = "list beside writes"
	ChangeScore      Kind = "change score" // one index key changes
	ChangeText       Kind = "change text"  // none does
)

// These kinds read all data once, however long that takes. So they fill every cache, which random
// calls would need several times as long for.
const (
	// ListAll lists each prefix, or with Config.Records each tenant. The hosts share that work.
	ListAll Kind = "list all"
	// ReadAllLocal reads each key from this host's own copy.
	ReadAllLocal Kind = "read all local"
)

// The other kinds.
const (
	Settle   Kind = "settle"
	Leads    Kind = "leads"
	Idle     Kind = "idle"
	Compute  Kind = "compute"  // Clients goroutines compute from now on
	Allocate Kind = "allocate" // the same, and they allocate all the time
	Outlast  Kind = "outlast"  // answers as soon as a write succeeds

	TellRoles   Kind = "roles"        // needs a Steerable
	HandOver    Kind = "hand over"    // the same; if it fails, the Report has an Error
	SlowFlushes Kind = "slow flushes" // from now on, each takes Lasting longer
	FillDisk    Kind = "fill disk"    // needs Config.OwnDisk
)

// Order is one task for a member.
type Order struct {
	Do      Kind
	Clients int
	Keys    int // how many keys the clients choose from
	Lasting time.Duration
	Loaded  bool   // the store has its entries
	Profile string // the file for a profile of the processor, if one is wanted
	Paced   bool   // the clients rest between calls, and the Report has Each
	Probes  bool   // with Paced: other calls are made while the clients stand still
	Watch   bool   // the Report has a History; needs a Watchable
	Screen  int    // for ListScreen: its place in screens.All or BookingScreens
	To      int    // the host that shall lead
}

// Report answers an Order.
type Report struct {
	Calls, Errors int    // Calls counts only those that succeeded
	Error         string // one of the errors
	Late          int    // jobs that have started after Took, and are not among the Calls
	Took          time.Duration
	Latencies     map[time.Duration]int // of all calls, also of those that failed
	Leads         bool
	Roles         Roles
	Each          []Call
	History       *History
}

// patience bounds every wait for the store, except single calls.
const patience = 2 * time.Minute

// Serve opens a store, and carries out orders. It returns as soon as in ends, even in the middle of
// an order, and the process must then exit. So a member dies with its parent on every system.
func Serve(in io.Reader, out io.Writer, open func(context.Context, Config) (Store, error)) error {
	var c Config
	input := json.NewDecoder(in)
	if err := input.Decode(&c); err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	// The parent sends an order only after the last answer, so the reader never waits for space.
	orders, ended := make(chan Order, 1), make(chan error, 2)
	go func() { ended <- obey(c, orders, json.NewEncoder(out), open) }()
	go func() {
		for {
			var o Order
			if err := input.Decode(&o); err != nil {
				ended <- err
				return
			}
			orders <- o
		}
	}()
	if err := <-ended; !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s on %s: %w", c.Store, Name(c.Host), err)
	}
	return nil
}

func obey(
	c Config, orders <-chan Order, out *json.Encoder,
	open func(context.Context, Config) (Store, error),
) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if c.OwnDisk {
		if err := mountDisk(c.Dir); err != nil {
			return err
		}
	}
	store, err := open(ctx, c)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	s := &service{Config: c, store: store}
	s.table, _ = store.(Table)
	for {
		o := <-orders
		r, err := s.profiled(o)
		if err != nil {
			return fmt.Errorf("%s: %w", o.Do, err)
		}
		s.done++
		if err := out.Encode(r); err != nil {
			return err
		}
	}
}

// service is the program around the store.
type service struct {
	Config
	store Store
	jobs  jobs
	done  int // orders so far

	table   Table           // nil unless the store is one
	checked []checkedScreen // once the screens are loaded
	pages   []checkedPage   // likewise, with Config.Bookings
}

func (s *service) profiled(o Order) (Report, error) {
	if o.Profile != "" {
		f, err := os.Create(o.Profile)
		if err != nil {
			return Report{}, err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return Report{}, err
		}
		defer pprof.StopCPUProfile()
	}
	return s.do(o)
}

func (s *service) do(o Order) (Report, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	switch o.Do {
	case Settle:
		return Report{}, s.store.Settle(ctx, o.Loaded)
	case Leads:
		return Report{Leads: s.store.Leads()}, nil
	case Idle:
		time.Sleep(o.Lasting)
		return Report{}, nil
	case Compute, Allocate:
		for range o.Clients {
			go compute(o.Do == Allocate)
		}
		return Report{}, nil
	case Outlast:
		return s.outlast(ctx)
	case TellRoles, HandOver:
		return s.steer(o)
	case CheckBooks:
		return Report{}, s.ordersSize().Check(ctx, s.store.(orders.Store))
	case SlowFlushes:
		return Report{}, slowFlushes(o.Lasting)
	case FillDisk:
		if !s.OwnDisk {
			return Report{}, errors.New("the disk is not this member's own")
		}
		return Report{}, fillDisk(s.Dir)
	}
	switch {
	case o.Do == Load && s.Warehouses > 0:
		return s.loadOrders()
	case o.Do == Load && s.Bookings:
		return s.loadBookings()
	case o.Do == Load && s.Screens:
		return s.loadScreens()
	case o.Do == PutJobs:
		return s.runJobs(o)
	case o.Paced:
		return s.paced(o), nil
	case o.Watch:
		return s.watched(o)
	}
	return s.drive(o)
}

// Await calls try until it succeeds. If ctx ends first, it returns the last error.
func Await(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(50 * time.Millisecond):
		}
	}
}
