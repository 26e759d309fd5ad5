package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/transport"
)

// ErrClientPort means that -join names a port for clients.
var ErrClientPort = errors.New("that is a port for clients")

// seedPause is how long a seed may be silent before it gets a PING. A port for nodes answers at
// once, and would log the PING as an intruder.
const seedPause = time.Second

// askSeed asks a server of -join. A port for clients stays silent, or sends an error at once if the
// greeting of a node contains a line break.
func (d *Directory) askSeed(ctx context.Context, addr string) (transport.Stream, card, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var looking sync.WaitGroup
	defer looking.Wait()
	answered := make(chan struct{})
	defer close(answered)
	looking.Go(func() {
		select {
		case <-answered:
		case <-ctx.Done():
		case <-time.After(seedPause):
			if d.servesClients(ctx, addr) {
				cancel(ErrClientPort)
			}
		}
	})
	s, c, err := d.ask(ctx, transport.Peer{Addr: addr})
	if err != nil && ctx.Err() == nil && !fromNode(err) && d.servesClients(ctx, addr) {
		cancel(ErrClientPort)
	}
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrClientPort) {
		return nil, card{}, fmt.Errorf("-join: %q: %w: give the port for nodes, "+
			"-peer of that server; if it has none, %s", addr, cause, peerOf(addr))
	}
	return s, c, err
}

// fromNode reports whether an error shows that a node has answered.
func fromNode(err error) bool {
	return errors.Is(err, transport.ErrWrongCluster) || errors.Is(err, transport.ErrVersion) ||
		errors.Is(err, transport.ErrNoHandler)
}

// peerOf describes the default address for nodes that goes with an address for clients.
func peerOf(clients string) string {
	host, p, _ := net.SplitHostPort(clients)
	n, err := strconv.Atoi(p)
	if err != nil || n+PortOffset > 65535 {
		return "give it one"
	}
	return "it is " + net.JoinHostPort(host, strconv.Itoa(n+PortOffset))
}

// servesClients reports whether somebody answers there as Redis does.
func (d *Directory) servesClients(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, seedPause)
	defer cancel()
	dial := (&net.Dialer{}).DialContext
	if d.Secure {
		// The PING holds no secret.
		dial = (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext
	}
	c, err := dial(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(seedPause))
	if _, err := c.Write([]byte("PING\r\n")); err != nil {
		return false
	}
	var reply [1]byte
	_, err = c.Read(reply[:])
	return err == nil && (reply[0] == '+' || reply[0] == '-')
}

// Voters polls the seeds for the list of voters, until ctx ends.
func (d *Directory) Voters(ctx context.Context, seeds []string) ([]consensus.Peer, error) {
	wait := redialMin
	for {
		var errs []error
		for _, addr := range seeds {
			s, c, err := d.askSeed(ctx, addr)
			if errors.Is(err, ErrClientPort) {
				return nil, err
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", addr, err))
				continue
			}
			s.Close()
			if len(c.Voters) > 0 {
				return c.Voters, nil
			}
			errs = append(errs, fmt.Errorf("%s: has no leader at the moment", addr))
		}
		err := errors.Join(errs...)
		d.log.Warn("no server of the cluster answers yet", "error", err)
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("join: %w", errors.Join(ctx.Err(), err))
		case <-time.After(wait):
		}
		wait = min(2*wait, redialMax)
	}
}

// Discover polls the seeds, until ctx ends, to learn whether a cluster exists. It returns the
// voters of that cluster, or none if a majority of the seeds and this server has never heard of
// one.
func (d *Directory) Discover(ctx context.Context, others []string) ([]consensus.Peer, error) {
	for told := false; ; told = true {
		fresh := 1
		for _, addr := range others {
			s, c, err := d.askSeed(ctx, addr)
			if errors.Is(err, ErrClientPort) {
				return nil, err
			}
			if err != nil {
				continue
			}
			s.Close()
			if len(c.Voters) > 0 {
				return c.Voters, nil
			}
			if c.Fresh {
				fresh++
			}
		}
		if fresh > (len(others)+1)/2 {
			return nil, nil
		}
		if !told {
			d.log.Warn("bootstrap waits until a majority of -join and this server is up "+
				"and knows of no cluster", "join", others)
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf(
				"bootstrap: %w: too few of %v answer to know whether there is a cluster",
				ctx.Err(), others)
		case <-time.After(redialMin):
		}
	}
}

// PortOffset is the default distance from the port for clients to the one for nodes.
const PortOffset = 10000
