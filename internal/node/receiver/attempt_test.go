package receiver

import (
	"context"
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

func TestEventFor(t *testing.T) {
	for _, c := range []struct {
		err  error
		want replica.EventKind
	}{
		{fmt.Errorf("replay: %w", replog.ErrBehind), replica.Behind},
		{fmt.Errorf("offer: %w", kverr.Both(transport.ErrBroken, context.Canceled)),
			replica.LinkLost},
		{errSilent, replica.LinkLost},
		{transport.ErrClosed, replica.LinkLost},
		{kverr.Both(kverr.ErrStorage, storage.ErrDisk), replica.StorageFault},
		{kverr.Both(kverr.ErrFull, storage.ErrFull), replica.AttemptFailed},
		{errPrimaryLacks, replica.AttemptFailed},
	} {
		if got := eventFor(c.err); got != c.want {
			t.Errorf("%v: %v, want %v", c.err, got, c.want)
		}
	}
}

func TestStampBindsToAttempt(t *testing.T) {
	own := wire.Stamp{Group: cluster.GroupID{1, 2}, Epoch: 7, From: 8, To: 9, Attempt: 10}
	rcv := &Receiver{inc: 9}
	a := &Attempt{rcv: rcv, number: 10, Link: uplink.Link{Group: own.Group, Epoch: 7}}
	if !a.mine(own) {
		t.Fatal("the attempt's own message is not its own")
	}
	a.primary = 8
	if !a.mine(own) {
		t.Fatal("not its own, once the primary is known")
	}
	for name, s := range map[string]wire.Stamp{
		"group": {Group: cluster.GroupID{9}, Epoch: 7, From: 8, To: 9,
			Attempt: 10},
		"epoch":                  {Group: own.Group, Epoch: 6, From: 8, To: 9, Attempt: 10},
		"sender's incarnation":   {Group: own.Group, Epoch: 7, From: 1, To: 9, Attempt: 10},
		"receiver's incarnation": {Group: own.Group, Epoch: 7, From: 8, To: 1, Attempt: 10},
		"attempt": {Group: own.Group, Epoch: 7, From: 8, To: 9,
			Attempt: replica.Attempt(9)},
	} {
		if a.mine(s) {
			t.Errorf("a message with another %s is taken for its own", name)
		}
	}
}
