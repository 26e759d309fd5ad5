package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
)

const (
	headStart     = time.Second     // of an address before the next one is asked too
	secondOpinion = 5 * time.Second // for the others, once one has reported an obstacle
)

// FirstAnswer returns the first address at which ask succeeds, or what went wrong at each. ask must
// change nothing: calls overlap, so that a host that hangs costs only its head start.
func FirstAnswer[T any](
	ctx context.Context, cl *Client, ask func(ctx context.Context, addr string) (T, error),
) (addr string, answer T, err error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n := len(cl.addrs)
	start := int(cl.lastGood.Load())
	answers := make([]T, n)
	errs := make([]error, n)
	ended := make(chan int, n)
	var enough <-chan time.Time
	for asked, failed := 0, 0; failed < n; {
		if asked < n {
			i := (start + asked) % n
			asked++
			calls.Go(func() {
				answers[i], errs[i] = ask(ctx, cl.addrs[i])
				ended <- i
			})
		}
		select {
		case <-time.After(headStart):
		case <-enough:
			cancel()
		case i := <-ended:
			if errs[i] == nil {
				cl.lastGood.Store(int64(i))
				return cl.addrs[i], answers[i], nil
			}
			failed++
			if admin.KindOf(errs[i]) == admin.Passing && enough == nil {
				// This process may be the only one that is cut off.
				err = errs[i]
				enough = time.After(secondOpinion)
			}
			errs[i] = fmt.Errorf("%s: %w", cl.addrs[i], errs[i])
		}
	}
	if err == nil {
		err = errors.Join(errs...)
	}
	return "", answer, err
}

// TryEach is FirstAnswer for calls that must not overlap.
func (cl *Client) TryEach(ctx context.Context, try func(addr string) error) (string, error) {
	var errs []error
	start := cl.lastGood.Load()
	for _, addr := range slices.Concat(cl.addrs[start:], cl.addrs[:start]) {
		err := try(addr)
		if err == nil {
			return addr, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
		if ctx.Err() != nil {
			break
		}
	}
	return "", errors.Join(errs...)
}

// GetAny asks the first address that answers, and returns it.
func (cl *Client) GetAny(ctx context.Context, route string, into any) (string, error) {
	addr, body, err := FirstAnswer(ctx, cl, func(ctx context.Context, addr string) ([]byte, error) {
		var body json.RawMessage
		err := cl.Get(ctx, addr, route, &body)
		return body, err
	})
	if err != nil {
		return "", err
	}
	return addr, json.Unmarshal(body, into)
}

// FindNode returns the address of the process that runs a node.
func (cl *Client) FindNode(ctx context.Context, node string) (string, error) {
	var others atomic.Bool
	addr, _, err := FirstAnswer(ctx, cl, func(ctx context.Context, addr string) ([]string, error) {
		var ids []string
		if err := cl.Get(ctx, addr, "nodes", &ids); err != nil {
			return nil, err
		}
		if slices.Contains(ids, node) {
			return ids, nil
		}
		others.Store(true)
		return nil, fmt.Errorf("it runs %s", console.Escape(strings.Join(ids, ", ")))
	})
	if err != nil && others.Load() {
		remedy := "add its address to -addr"
		if cl.isLocal {
			remedy = "run kvctl on its host"
		}
		err = fmt.Errorf("this must run at node %q; check the ID and that the node runs, or %s\n%w",
			node, remedy, err)
	}
	return addr, err
}
