package data

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file has a running program change records. Package format says why an order runs at most
// once, and never after kvctl has withdrawn it.

const (
	// orderPatience is how long an order waits for a program to take it, and how long kvctl then
	// tries to withdraw it. Both together are shorter than format.OrderTTL.
	orderPatience = 10 * time.Second

	// The pause between two looks for the answer doubles from the first to the longest.
	firstOrderPause   = 6250 * time.Microsecond
	longestOrderPause = 500 * time.Millisecond
)

// ErrNotTaken means that kvctl has withdrawn an order, because no program has taken it in time.
var ErrNotTaken = fmt.Errorf("no running program has taken the order within %v", orderPatience)

// Orders sends orders to the programs that have prepared one table.
type Orders struct {
	*client.Data
	c     *console.Console
	table format.Layout
	// references has the value of Order.References.
	references []string
}

// ConnectOrders connects to the cluster for orders about a table.
func ConnectOrders(ctx context.Context, c *console.Console, table format.Layout) (*Orders, error) {
	d, err := client.ConnectData(ctx, c)
	if err != nil {
		return nil, err
	}
	references, err := ReadReferences(ctx, c, d)
	if err != nil {
		return nil, err
	}
	o := &Orders{Data: d, c: c, table: table}
	for _, ref := range references {
		if ref.Table == table.Name() {
			o.references = append(o.references, ref.Index)
		}
	}
	return o, nil
}

// sendFor is Send for an order about one record, which is all that a command changes.
func (s *Orders) sendFor(
	ctx context.Context, r *format.Record, order format.Order,
) (format.Answer, error) {
	order.ID = string(keypart.ASCII(r.ID))
	a, err := s.Send(ctx, order)
	if err != nil && admin.KindOf(err) != admin.Unknown {
		return a, fmt.Errorf("nothing was changed: %w", err)
	}
	return a, err
}

// Send returns the final answer of a program, which may be a refusal. Its error is of the kind
// admin.Unknown if the order may have changed records. After any other error, it has not and will
// not. If ctx ends, Send settles the order before it returns.
func (s *Orders) Send(ctx context.Context, order format.Order) (format.Answer, error) {
	o := &recordOrder{Orders: s, name: rand.Text()}
	if !order.Deletes() {
		order.References = s.references
	}
	if err := o.store(ctx, order); err != nil {
		return format.Answer{}, err
	}
	stopped := o.await(ctx)

	// An interruption must not leave the order, or the data in it, in the store.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), orderPatience)
	defer cancel()
	if o.answer == nil {
		if o.remove(ctx, o.table.Order(o.name)) {
			return format.Answer{}, harmless(stopped)
		}
		_, _ = o.readAnswer(ctx) // a program may have taken it at the last moment
	}
	if o.isFinal() {
		o.remove(ctx, o.table.Answer(o.name)) // it expires otherwise
		return *o.answer, nil
	}
	if order.Action == format.Preview || order.Try {
		return format.Answer{}, harmless(stopped)
	}
	if o.answer == nil {
		return format.Answer{}, admin.Errorf(admin.Unknown,
			"the order has no answer, and could not be withdrawn")
	}
	return format.Answer{}, admin.Errorf(admin.Unknown,
		"a program has taken the order, but its outcome is missing: %v", stopped)
}

// harmless returns the error of an order that has changed nothing, without the kind admin.Unknown.
func harmless(err error) error {
	if admin.KindOf(err) == admin.Unknown {
		return errors.New(err.Error())
	}
	return err
}

// recordOrder is one order, from its sending to its outcome.
type recordOrder struct {
	*Orders
	name string
	// answer is the last one that a program has given, or nil.
	answer *format.Answer
}

// store writes the order, and returns nil if that may have happened. It never repeats such a write,
// because a second copy could arrive when the first has been taken. A batch outlasts a failover:
// its write is repeated while that has certainly failed.
func (o *recordOrder) store(ctx context.Context, order format.Order) error {
	w := admin.Write{Action: admin.Set, TTL: format.OrderTTL.Milliseconds()}
	w.Add(admin.Entry{Key: o.table.Order(o.name), Value: order.Encode()})
	write := func(func()) error {
		if ctx.Err() != nil {
			return fmt.Errorf("kvctl has stopped: %w", context.Cause(ctx))
		}
		// A write that is interrupted may still arrive, and so could not be withdrawn for certain.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), format.OrderTTL)
		defer cancel()
		if _, err := o.Write(ctx, w); admin.KindOf(err) != admin.Unknown {
			return err
		}
		return nil
	}
	if order.Action == format.Batch {
		return o.Retry(ctx, o.c, write)
	}
	return write(nil)
}

func (o *recordOrder) isFinal() bool { return o.answer != nil && o.answer.Taker == "" }

// await returns nil when there is a final answer, and otherwise why it waits no longer.
func (o *recordOrder) await(ctx context.Context) error {
	giveUp := time.Now().Add(orderPatience)
	due := console.EveryFewSeconds()
	for pause := firstOrderPause; ; pause = min(2*pause, longestOrderPause) {
		answered, err := o.readAnswer(ctx)
		if err != nil {
			return err
		}
		switch {
		case o.isFinal():
			return nil
		case answered && due():
			fmt.Fprintln(o.c.Errs, "The service is following the cascade.")
		case answered:
		case o.answer != nil:
			return errors.New("the program has fallen silent; it may have been stopped")
		case time.Now().After(giveUp):
			return fmt.Errorf("%w\nit needs one that has prepared table %s", ErrNotTaken,
				o.table.Name())
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return fmt.Errorf("kvctl has stopped waiting: %w", context.Cause(ctx))
		}
	}
}

// readAnswer reports whether the store has an answer now.
func (o *recordOrder) readAnswer(ctx context.Context) (answered bool, _ error) {
	found, err := o.ReadAll(ctx, o.c, admin.Query{Key: o.table.Answer(o.name)})
	if err != nil {
		return false, err
	}
	if len(found) == 0 {
		return false, nil
	}
	var a format.Answer
	if json.Unmarshal(found[0].Value, &a) != nil {
		return false, errors.New("this release cannot read the service's answer")
	}
	o.answer = &a
	return true, nil
}

// remove reports whether it has certainly been the one to delete a key.
func (o *recordOrder) remove(ctx context.Context, key []byte) bool {
	w := admin.Write{Action: admin.Delete}
	w.Add(admin.Entry{Key: key})
	outcome, err := o.WriteWithRetry(ctx, o.c, w)
	return err == nil && outcome.Done == 1
}

// errorOfAnswer returns the error of a command that has got an answer, or nil.
func errorOfAnswer(c *console.Console, a format.Answer) error {
	switch {
	case a.Refusal == "":
		return nil
	case a.Partly:
		return admin.Errorf(admin.Unknown,
			"the deletion has stopped half-way: %s\nthe record goes "+
				"last, so while it is there, the same command deletes the rest", a.Refusal)
	case a.Missing:
		c.Complain("nothing was changed: " + a.Refusal)
		return console.ExitLacking
	}
	return errors.New("nothing was changed, because the service refuses: " + a.Refusal)
}
