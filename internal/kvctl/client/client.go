package client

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
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/admin"
)

const (
	// GetTimeout is how long a host has to answer a small question.
	GetTimeout = 15 * time.Second
	// maxAnswer is the most bytes that one answer in JSON may have.
	maxAnswer = 64 << 20
)

// Client talks to the admin handlers of one cluster.
type Client struct {
	addrs     []string // URLs, or the path of a socket
	isLocal   bool     // see local.go
	token     string
	transport http.RoundTripper
	lastGood  atomic.Int64 // index in addrs
}

// unsentError is the error of a request that got no connection.
type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

var errNoTLS = errors.New("it has no TLS; if you trust the network, write http://")

// UnknownUnlessRefused classifies the error of a request that changes something.
func UnknownUnlessRefused(err error) error {
	if err == nil || admin.KindOf(err) != "" || errors.As(err, new(unsentError)) {
		return err
	}
	return admin.Errorf(admin.Unknown, "no answer: %v", err)
}

// Send returns the handler's answer if that is 200. The caller closes its body. The error is an
// *admin.Error only if it is the handler's.
func (cl *Client) Send(
	ctx context.Context, method, addr, route string, body io.Reader,
) (*http.Response, error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	r, err := http.NewRequestWithContext(ctx, method, cl.urlOf(addr)+admin.Prefix+route, body)
	if err != nil {
		return nil, unsentError{err}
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
		return nil, unsentError{errNoTLS}
	case err != nil:
		return nil, unsentError{err}
	case answer.StatusCode == http.StatusOK && answer.Header.Get(admin.Header) != "":
		return answer, nil
	}
	defer answer.Body.Close()
	return nil, refusalIn(answer)
}

// refusalIn returns the handler's error in an answer, or says that something else has answered.
func refusalIn(answer *http.Response) error {
	var e admin.Error
	marked := answer.Header.Get(admin.Header) != ""
	if marked && DecodeAnswer(answer.Body, &e) == nil && e.Kind != "" {
		return &e
	}
	return fmt.Errorf("the answer %.60q is not from an admin handler; check scheme, port and path",
		answer.Status)
}

// DecodeAnswer decodes JSON of at most maxAnswer bytes.
func DecodeAnswer(r io.Reader, into any) error {
	if err := json.NewDecoder(io.LimitReader(r, maxAnswer)).Decode(into); err != nil {
		return fmt.Errorf("cannot read the answer: %w", err)
	}
	return nil
}

// call sends a request to one address, and decodes the answer.
func (cl *Client) call(
	ctx context.Context, method, addr, route string, body []byte, into any,
) error {
	answer, err := cl.Send(ctx, method, addr, route, bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	return DecodeAnswer(answer.Body, into)
}

// Get asks one address, and waits at most GetTimeout.
func (cl *Client) Get(ctx context.Context, addr, route string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, GetTimeout)
	defer cancel()
	return cl.call(ctx, http.MethodGet, addr, route, nil, into)
}

// Post sends body as JSON to one address. Only ctx limits the wait.
func (cl *Client) Post(ctx context.Context, addr, route string, body, into any) error {
	b, err := json.Marshal(body)
	if err != nil {
		return unsentError{err}
	}
	return cl.call(ctx, http.MethodPost, addr, route, b, into)
}
