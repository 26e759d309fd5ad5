package tui

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"
	"golang.org/x/term"
)

const (
	clearScreen = "\x1b[H\x1b[2J"
	toTop       = "\x1b[H"
	clearLine   = "\x1b[K"
	clearBelow  = "\x1b[J"
)

// watcher shows a cluster in a terminal. It asks at the ports for clients: CLUSTER REPORT for the
// verdict, and CLUSTER NODES and INFO for the table.
type watcher struct {
	options redis.Options // of each connection, but the address
	known   []string      // addresses of clients, those given first
	clients map[string]*redis.Client
	last    map[string]sample
}

// Options say which servers Run asks, and how.
type Options struct {
	Addrs    []string // client addresses of one server or more; Run finds the others
	Password string
	TLS      *tls.Config   // nil: plain TCP
	Every    time.Duration // between two refreshes
	Once     bool          // draw once; implied if the output is no terminal
}

// Run draws the cluster until ctx ends. If it draws only once, it returns an error if no server
// answers or an operator has to act.
func Run(ctx context.Context, out io.Writer, o Options) error {
	redis.SetLogger(silent{}) // it would write into the picture
	w := &watcher{known: o.Addrs, clients: map[string]*redis.Client{}, last: map[string]sample{},
		options: redis.Options{Password: o.Password, Protocol: 2, MaxRetries: -1, PoolSize: 1,
			DialTimeout: 2 * time.Second, ReadTimeout: 2 * time.Second, DialerRetries: 1,
			DisableIdentity: true, TLSConfig: o.TLS}}
	defer w.close()
	return w.loop(ctx, out, o.Every, o.Once || !isTerminal(out))
}

func isTerminal(out io.Writer) bool {
	f, ok := out.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// loop polls and draws until ctx ends. While no server answers it says so, and goes on.
func (w *watcher) loop(ctx context.Context, out io.Writer, every time.Duration, once bool) error {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for first := true; ; first = false {
		p, err := w.look(ctx)
		if once {
			if err == nil {
				_, err = io.WriteString(out, p.render(time.Now()))
			}
			if err == nil && p.verdict() == "FAIL" {
				err = errors.New("the cluster is not healthy")
			}
			return err
		}
		text := ""
		if err != nil {
			text = "no server answers: " + printable(err.Error()) + "\n"
		} else {
			text = p.render(time.Now())
		}
		start := toTop
		if first {
			start = clearScreen
		}
		// Each line is cleared behind its end, and what was below the last: nothing flickers.
		text = start + strings.ReplaceAll(text, "\n", clearLine+"\n") + clearBelow
		if _, err := io.WriteString(out, text); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (w *watcher) client(addr string) *redis.Client {
	c := w.clients[addr]
	if c == nil {
		o := w.options
		o.Addr = addr
		c = redis.NewClient(&o)
		w.clients[addr] = c
	}
	return c
}

func (w *watcher) close() {
	for _, c := range w.clients {
		c.Close()
	}
}

// look gets the list of nodes from the first server that answers, and then the state of each node.
func (w *watcher) look(ctx context.Context) (picture, error) {
	var errs []error
	for _, addr := range w.known {
		c := w.client(addr)
		info, err := c.Info(ctx).Result()
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
			continue
		}
		p, info := picture{from: addr}, printable(info)
		if Fields(info)["cluster_enabled"] != "1" {
			p.nodes = []nodePicture{w.node(nodePicture{Addr: addr, slots: "all", up: true}, info)}
			return p, nil
		}
		nodes, err := c.ClusterNodes(ctx).Result()
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
			continue
		}
		state, err := c.ClusterInfo(ctx).Result()
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
			continue
		}
		if p.report, err = askReport(ctx, c); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
			continue
		}
		p.cluster = Fields(printable(state))
		return p, w.ask(ctx, &p, printable(nodes))
	}
	return picture{}, errors.Join(errs...)
}

// ask adds the INFO of each node to a picture. A node that does not answer is shown as down.
func (w *watcher) ask(ctx context.Context, p *picture, lines string) error {
	for l := range strings.Lines(lines) { // none if the server has started without a quorum
		n, err := ParseNode(l)
		if err != nil {
			return err
		}
		p.nodes = append(p.nodes, n)
		if n.Addr != "" && !slices.Contains(w.known, n.Addr) {
			w.known = append(w.known, n.Addr)
		}
	}
	infos := make([]string, len(p.nodes))
	var g errgroup.Group
	for i, n := range p.nodes {
		if n.Addr == "" {
			continue
		}
		c := w.client(n.Addr)
		g.Go(func() error {
			info, _ := c.Info(ctx).Result() // "" if it does not answer
			infos[i] = printable(info)
			return nil
		})
	}
	_ = g.Wait()
	for i := range p.nodes {
		p.nodes[i].up = infos[i] != ""
		p.nodes[i] = w.node(p.nodes[i], infos[i])
	}
	return nil
}

// silent is a logger of go-redis.
type silent struct{}

func (silent) Printf(context.Context, string, ...any) {}
