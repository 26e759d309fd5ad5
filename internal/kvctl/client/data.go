package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
)

const (
	// pageStall is how long a handler may be silent. It sends a page every few seconds.
	pageStall = 30 * time.Second
	// WriteWait outlasts the handler's own limit.
	WriteWait = 5 * time.Minute
	// dataPatience is how long an import or a watch tries to go on after an error that may pass.
	dataPatience = time.Minute
)

// Data reads and writes keys through one process of a cluster.
type Data struct {
	*Client
	Addr string
}

// ConnectData returns a client for a process that serves keys. It refuses addresses that belong to
// different clusters.
func ConnectData(ctx context.Context, c *console.Console) (*Data, error) {
	cl, err := Connect(c)
	if err != nil {
		return nil, err
	}
	if err := cl.CheckOneCluster(ctx); err != nil {
		return nil, err
	}
	d := &Data{Client: cl}
	return d, d.chooseAddr(ctx)
}

// chooseAddr finds a process that serves keys.
func (d *Data) chooseAddr(ctx context.Context) error {
	addr, err := d.GetAny(ctx, "data", new(admin.Result))
	d.Addr = cmp.Or(addr, d.Addr)
	return err
}

// Pages calls f with each page of the answer to a query. Errors of the connection are
// BrokenOffError.
func (d *Data) Pages(
	ctx context.Context, route string, q admin.Query, f func(admin.Page) error,
) error {
	body, err := json.Marshal(q)
	if err != nil {
		return err
	}
	if q.NoIndexes {
		route += "?" + admin.NoIndexesParameter
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(pageStall, func() { cancel(fmt.Errorf("silence for %v", pageStall)) })
	defer stall.Stop()
	broken := func(err error) error {
		return BrokenOffError{fmt.Errorf("the answer of %s is not complete: %w", d.Addr,
			cmp.Or(context.Cause(ctx), err))}
	}
	answer, err := d.Send(ctx, http.MethodPost, d.Addr, route, bytes.NewReader(body))
	if admin.KindOf(err) != "" {
		return err
	}
	if err != nil {
		return broken(err)
	}
	defer answer.Body.Close()
	limit := &io.LimitedReader{R: io.TeeReader(answer.Body, stallTimer{stall, pageStall})}
	pages := jsontext.NewDecoder(limit) // unlike json.Decoder, it parses each page only once
	for {
		var p admin.Page
		limit.N = admin.MaxWrite
		if err := jsonv2.UnmarshalDecode(pages, &p); err != nil {
			return broken(err)
		}
		if p.Error != nil {
			return p.Error
		}
		if p.End {
			return nil
		}
		stall.Stop() // a pager may take its time
		if err := f(p); err != nil {
			return err
		}
		stall.Reset(pageStall)
	}
}

// Write sends a write once.
func (d *Data) Write(ctx context.Context, w admin.Write) (o admin.Outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, WriteWait)
	defer cancel()
	err = d.Post(ctx, d.Addr, "write", w, &o)
	return o, UnknownUnlessRefused(err)
}

// Retry repeats f, at any address, while its error may pass. That must do no harm, even if f has
// happened. f calls progress to get a new dataPatience.
func (d *Data) Retry(ctx context.Context, c *console.Console, f func(progress func()) error) error {
	var giveUp time.Time
	for {
		err := f(func() { giveUp = time.Time{} })
		if ctx.Err() != nil || !mayPass(err) {
			return err
		}
		if giveUp.IsZero() {
			giveUp = time.Now().Add(dataPatience)
			c.Complain(fmt.Sprintf("%v (trying again for %v)", err, dataPatience))
		} else if time.Now().After(giveUp) {
			return err
		}
		select {
		case <-time.After(RepeatPause):
			// The next address comes first: this one may answer, and yet be cut off.
			d.lastGood.Store((d.lastGood.Load() + 1) % int64(len(d.addrs)))
			_ = d.chooseAddr(ctx) // f fails if none answers
		case <-ctx.Done():
			return err
		}
	}
}

// mayPass reports whether a request that has failed may succeed later, or at another address.
func mayPass(err error) bool {
	kind := admin.KindOf(err)
	return kind == admin.Passing || kind == admin.Unknown ||
		errors.As(err, new(unsentError)) || errors.As(err, new(BrokenOffError))
}

// RepeatPause is the wait before a request that has met an obstacle is sent again.
const RepeatPause = 500 * time.Millisecond

// ReadAll returns the answer to a small query.
func (d *Data) ReadAll(
	ctx context.Context, c *console.Console, q admin.Query,
) (all []admin.Entry, err error) {
	err = d.Retry(ctx, c, func(func()) error {
		all = nil
		return d.Pages(ctx, "read", q, func(p admin.Page) error {
			all = append(all, p.List...)
			return nil
		})
	})
	return all, err
}

// WriteWithRetry sends a write that may be repeated, until it has an outcome.
func (d *Data) WriteWithRetry(
	ctx context.Context, c *console.Console, w admin.Write,
) (o admin.Outcome, err error) {
	err = d.Retry(ctx, c, func(func()) (err error) {
		o, err = d.Write(ctx, w)
		return err
	})
	return o, err
}
