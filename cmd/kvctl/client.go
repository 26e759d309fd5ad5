package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/admin"
)

const (
	getTimeout = 15 * time.Second
	maxAnswer  = 64 << 20
)

// client talks to the admin handlers of one cluster.
type client struct {
	addrs     []string // URLs
	token     string
	transport http.RoundTripper
	lastGood  atomic.Int64 // index in addrs
}

// unsent is the error of a request that got no connection.
type unsent struct{ error }

func (e unsent) Unwrap() error { return e.error }

// unknownUnlessRefused classifies the error of a request that changes something.
func unknownUnlessRefused(err error) error {
	if err == nil || admin.KindOf(err) != "" || errors.As(err, new(unsent)) {
		return err
	}
	return admin.Errorf(admin.Unknown, "no answer: %v", err)
}

// send returns the handler's answer if that is 200. The caller closes its body. The error is an
// *admin.Error only if it is the handler's.
func (cl *client) send(
	ctx context.Context, method, addr, route string, body io.Reader,
) (*http.Response, error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	r, err := http.NewRequestWithContext(ctx, method, addr+admin.Prefix+route, body)
	if err != nil {
		return nil, unsent{err}
	}
	r.Header.Set(admin.Header, "1")
	if cl.token != "" {
		r.Header.Set("Authorization", "Bearer "+cl.token)
	}
	answer, err := cl.transport.RoundTrip(r)
	switch {
	case err != nil && connected.Load():
		return nil, err
	case errors.As(err, new(tls.RecordHeaderError)):
		return nil, unsent{errors.New("it has no TLS; if you trust the network, write http://")}
	case err != nil:
		return nil, unsent{err}
	case answer.StatusCode == http.StatusOK && answer.Header.Get(admin.Header) != "":
		return answer, nil
	}
	defer answer.Body.Close()
	return nil, refusalIn(answer)
}

func refusalIn(answer *http.Response) error {
	var e admin.Error
	if answer.Header.Get(admin.Header) != "" && decodeAnswer(answer.Body, &e) == nil && e.Kind != "" {
		return &e
	}
	return fmt.Errorf("the answer %.60q is not from an admin handler; check scheme, port and path",
		answer.Status)
}

func decodeAnswer(r io.Reader, into any) error {
	if err := json.NewDecoder(io.LimitReader(r, maxAnswer)).Decode(into); err != nil {
		return fmt.Errorf("cannot read the answer: %w", err)
	}
	return nil
}

func (cl *client) call(ctx context.Context, method, addr, route string, body []byte, into any) error {
	answer, err := cl.send(ctx, method, addr, route, bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	return decodeAnswer(answer.Body, into)
}

func (cl *client) get(ctx context.Context, addr, route string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, getTimeout)
	defer cancel()
	return cl.call(ctx, http.MethodGet, addr, route, nil, into)
}

func (cl *client) post(ctx context.Context, addr, route string, body, into any) error {
	b, err := json.Marshal(body)
	if err != nil {
		return unsent{err}
	}
	return cl.call(ctx, http.MethodPost, addr, route, b, into)
}

// first returns the first address for which try succeeds, or what went wrong at each. It begins
// with the last one that did, so that a silent host costs its time-out only once.
func (cl *client) first(ctx context.Context, try func(addr string) error) (string, error) {
	var errs []error
	start := int(cl.lastGood.Load())
	for step := range cl.addrs {
		i := (start + step) % len(cl.addrs)
		err := try(cl.addrs[i])
		if err == nil {
			cl.lastGood.Store(int64(i))
			return cl.addrs[i], nil
		}
		if errs = append(errs, fmt.Errorf("%s: %w", cl.addrs[i], err)); ctx.Err() != nil {
			break
		}
	}
	return "", errors.Join(errs...)
}

// getAny asks the first address that answers, and returns it.
func (cl *client) getAny(ctx context.Context, route string, into any) (string, error) {
	return cl.first(ctx, func(addr string) error { return cl.get(ctx, addr, route, into) })
}

// find returns the address of the process that runs a node.
func (cl *client) find(ctx context.Context, node string) (string, error) {
	others := false
	addr, err := cl.first(ctx, func(addr string) error {
		var ids []string
		if err := cl.get(ctx, addr, "nodes", &ids); err != nil || slices.Contains(ids, node) {
			return err
		}
		others = true
		return fmt.Errorf("it runs %s", plain(strings.Join(ids, ", ")))
	})
	if err != nil && others {
		err = fmt.Errorf("this must run at node %q; check the ID and that the node runs, or add "+
			"its address to -addr\n%w", node, err)
	}
	return addr, err
}
