//go:build heavy

package kvqueue_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtest"
)

func TestAJobThatWouldChangeIsRefused(t *testing.T) {
	type task struct {
		Path  string
		Args  any
		Cause error
	}
	q := kvqueue.New[task]("tasks", kvqueue.Options{})
	kvtest.Bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		for _, v := range []task{{Path: "caf\xe9"}, {Args: int64(1<<53 + 1)}, {Cause: errors.New("x")}} {
			err := n.Transact(t.Context(), func(tx *kv.Tx) error { return q.Put(tx, v) })
			if !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("Put of %+v: got %v, want ErrInvalid", v, err)
			}
			err = q.Repeat(t.Context(), n, "hourly", kvqueue.Schedule{Every: time.Hour}, v)
			if !errors.Is(err, kv.ErrInvalid) {
				t.Errorf("Repeat of %+v: got %v, want ErrInvalid", v, err)
			}
		}
	})
}

func TestAJobWithAFieldThatJSONHidesIsRefused(t *testing.T) {
	type mail struct {
		To    string
		Token string `json:"-"`
	}
	type draft struct {
		To    string
		Token string `json:"-" kv:"-"`
	}
	mails := kvqueue.New[mail]("mails", kvqueue.Options{})
	drafts := kvqueue.New[draft]("drafts", kvqueue.Options{})
	kvtest.Bubble(t, func(t *testing.T) {
		ctx, n := t.Context(), kvtest.NewGroup(t, 1).Node(0)
		send := func(context.Context, *kv.Node, *kvqueue.Job[mail]) error { return nil }
		for call, err := range map[string]error{
			"Worker": kvqueue.Worker(mails, 1, send).Prepare(ctx, n),
			"Work":   mails.Work(ctx, n, 1, func(context.Context, *kvqueue.Job[mail]) error { return nil }),
			"Put":    n.Transact(ctx, func(tx *kv.Tx) error { return mails.Put(tx, mail{"a", "b"}) }),
		} {
			if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "field Token") {
				t.Errorf("%s: got %v, want an ErrInvalid that names the field", call, err)
			}
		}
		keep := func(context.Context, *kv.Node, *kvqueue.Job[draft]) error { return nil }
		err := errors.Join(kvqueue.Worker(drafts, 1, keep).Prepare(ctx, n),
			n.Transact(ctx, func(tx *kv.Tx) error { return drafts.Put(tx, draft{"a", "b"}) }))
		if err != nil {
			t.Error(err)
		}
	})
}
