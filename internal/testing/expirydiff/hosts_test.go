//go:build heavy

package expirydiff

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/deploymodel"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// This file is the product's side: programs that declare what a policy of the model says, and the
// cluster in which they run.

const halfDay = 12 * time.Hour

var must = testkit.Must

// token is the record of most programs.
type token struct {
	ID      string
	At      int64 // in Unix seconds
	Touches int
}

// newToken is the record of a program whose Expires reads a new field.
type newToken struct {
	token
	Expires bool
}

// program is a declaration of the table.
type program struct {
	table interface {
		Prepare(context.Context, *kv.Node) error
		Check(context.Context, *kv.Node) (kvtable.Report, error)
	}
	renew, touch func(*kv.Tx) error
}

func declare(name string, p deploymodel.Policy) program {
	if p.NewField {
		return declareWith(name, p, func(t token) newToken { return newToken{t, true} },
			func(v *newToken) (*token, bool) { return &v.token, v.Expires })
	}
	return declareWith(name, p, func(t token) token { return t },
		func(v *token) (*token, bool) { return v, true })
}

// declareWith declares the table for one type. parts returns the token in a value, and whether the
// value has all that Expires reads.
func declareWith[T any](
	name string, p deploymodel.Policy, wrap func(token) T, parts func(*T) (*token, bool),
) program {
	o := kvtable.Options[T]{ExpiresVersion: int(p.Version)}
	if p.Keep > 0 {
		o.Expires = func(v T) time.Time {
			t, isWhole := parts(&v)
			if !isWhole || p.Keep == deploymodel.Never {
				return time.Time{}
			}
			return time.Unix(t.At, 0).Add(time.Duration(p.Keep) * halfDay)
		}
	}
	id := kvtable.K("a")
	tokens := kvtable.New(name, func(v T) kvtable.Key {
		t, _ := parts(&v)
		return kvtable.K(t.ID)
	}, o)
	renew := func(tx *kv.Tx) error {
		// A Put alone would keep the fields that this program does not know.
		if err := tokens.Delete(tx, id); err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		return tokens.Put(tx, wrap(token{ID: "a", At: tx.Now().Unix()}))
	}
	touch := func(tx *kv.Tx) error {
		_, err := tokens.Update(tx, id, func(v *T) error {
			t, _ := parts(v)
			t.Touches++
			return nil
		})
		return err
	}
	return program{tokens, renew, touch}
}

// newHosts returns one host that only stores, and some client hosts, which are stopped.
func newHosts(t *testing.T, clients int) *kvtest.Hosts {
	c := kvtest.NewHosts(t, 1, kvtest.WithHostOptions(func(_ int, o *kvhost.Options) {
		o.Log = slog.New(slog.DiscardHandler)
		o.Lease, o.Heartbeat = 10*time.Second, 5*time.Second // most of the time only passes
	}))
	for range clients {
		c.Stop(c.AddWorker())
	}
	return c
}

// storedTable reads and ages one table, through the host that stores it.
type storedTable struct {
	t      *testing.T
	n      *kv.Node
	layout format.Layout
}

// read returns the record, or nil, with the moment that Expires reads.
func (c storedTable) read() (rec *format.Record, at time.Time) {
	r := c.n.Reader(c.t.Context(), kv.Linearizable())
	for it, err := range r.Scan([]byte(c.layout.Records())) {
		must(c.t, err)
		rec, err = c.layout.Decode(it)
		must(c.t, err)
		var seconds int64
		_, err = fmt.Sscanf(string(rec.Data), `{"ID":"a","At":%d`, &seconds)
		must(c.t, err)
		at = time.Unix(seconds, 0)
	}
	return rec, at
}

// state returns what is stored, in the terms of the model. A history takes less than half a day, so
// rounding down takes out the time that has really passed.
func (c storedTable) state() (e deploymodel.Expiring) {
	r := c.n.Reader(c.t.Context(), kv.Linearizable())
	stored, err := c.layout.ReadExpiryState(r)
	must(c.t, err)
	e.Ranks = 1 // the schema does not list the rank 0 alone
	if !stored.Ranks.IsZero() {
		e.Ranks = 0
	}
	for _, rank := range stored.Ranks.Had {
		e.Ranks |= 1 << rank
	}
	rec, at := c.read()
	if rec == nil {
		return e
	}
	e.Token = deploymodel.Token{
		Exists:      true,
		HasNewField: bytes.Contains(rec.Data, []byte(`"Expires":true`)),
		Age:         uint8(c.n.Now().Sub(at) / halfDay),
		Expiry:      deploymodel.Never,
		Rank:        uint8(stored.Ranks.Of(rec)),
	}
	if !rec.Expires.IsZero() {
		e.Expiry = uint8(rec.Expires.Sub(at) / halfDay)
	}
	return e
}

// age moves the record into the past, which for all rules is as if that time had passed. It also
// rounds the expiry down to half days, because the model counts a grace from the last full one.
func (c storedTable) age(by time.Duration) {
	rec, at := c.read()
	if rec == nil {
		return
	}
	earlier := at.Add(-by)
	rec.Data = bytes.Replace(rec.Data, fmt.Append(nil, at.Unix()), fmt.Append(nil, earlier.Unix()), 1)
	var opts []kv.WriteOption
	if !rec.Expires.IsZero() {
		opts = append(opts, kv.ExpireAt(earlier.Add(rec.Expires.Sub(at).Truncate(halfDay))))
	}
	must(c.t, c.n.Set(c.t.Context(), c.layout.Record(rec.ID), c.layout.Encode(rec), opts...))
}
