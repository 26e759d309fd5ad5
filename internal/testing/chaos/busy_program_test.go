//go:build unix

package chaos

import (
	"context"
	"crypto/sha256"
	"runtime"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
)

// Burden is the work of a service that keeps its processors busy.
type Burden struct {
	Goroutines int
	Allocate   bool // they allocate, and do not only compute
	Procs      int  // GOMAXPROCS; 0 leaves it as it is
}

// Failovers counts the failovers that running nodes remember. Hand-overs do not count.
func (s *hostService) Failovers(patience time.Duration, out *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	report, err := kvhttp.Survey(ctx, s.h.node)
	for _, e := range report.Events {
		if e.Kind == "failover" {
			*out++
		}
	}
	return err
}

// Burden starts all the work at once. It ends with the process.
func (*hostService) Burden(b Burden, _ *int) error {
	runtime.GOMAXPROCS(b.Procs)
	for range b.Goroutines {
		go func() {
			var sum [sha256.Size]byte
			kept := make([][]*int, 256)
			for i := 0; ; i++ {
				if sum = sha256.Sum256(sum[:]); b.Allocate {
					kept[i%len(kept)] = make([]*int, 1+int(sum[0]))
				}
			}
		}()
	}
	return nil
}

// Mark notes the position from which Changes counts.
func (s *hostService) Mark(timeout time.Duration, _ *int) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	at, err := s.host.Node().Position(ctx)
	s.mark.Store(&at)
	return err
}

// Changes counts how often each key was written since Mark.
func (s *hostService) Changes(timeout time.Duration, counts *map[string]int) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	n, last := s.host.Node(), kv.NewRequestID().String()
	if err := n.Set(ctx, []byte(last), nil); err != nil {
		return err
	}
	*counts = map[string]int{}
	for e, err := range n.Watch(ctx, nil, *s.mark.Load()) {
		if err != nil || string(e.Key) == last {
			return err
		}
		(*counts)[string(e.Key)]++
	}
	return ctx.Err()
}
