package kv

import (
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/node/request"
)

// RequestID names one write for Once. It begins with the time at which it was drawn, so it has to
// come from NewRequestID. Its text can be handed to a client or to another process.
type RequestID [16]byte

// NewRequestID draws an ID by the cluster's time. It is good for five minutes.
func (n *Node) NewRequestID() RequestID { return request.NewID(n.n.Latest().UnixMilli()) }

// NewRequestID is Node.NewRequestID for a process that has no node. It goes by the machine's clock,
// so the cluster refuses the ID if that clock is wrong by five minutes.
func NewRequestID() RequestID { return request.NewID(time.Now().UnixMilli()) }

// String returns the ID as 32 hexadecimal digits.
func (id RequestID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id RequestID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler. Its errors match ErrInvalid.
func (id *RequestID) UnmarshalText(text []byte) error {
	var read RequestID
	if len(text) == 2*len(read) {
		if _, err := hex.Decode(read[:], text); err == nil {
			*id = read
			return nil
		}
	}
	return fmt.Errorf("%w: a request ID has 32 hexadecimal digits, not %.40q", ErrInvalid, text)
}

type once RequestID

func (id once) applyWrite(w *writeConfig) {
	w.choose(anID, w.request.ID == id)
	w.request.Source, w.request.ID = request.GivenID, id
	w.opts.Request = &w.request
}

// Once makes a write happen at most once, however often it is sent with this ID, and by whichever
// node. Each call returns what was decided first: nil with the version and the sum, or the refusal
// (ErrConflict, ErrNotFound, ErrNotInteger, ErrOverflow). Draw the ID before the first try, and a new
// one after a refusal.
//
// A single call outlasts a failover without Once. Pass it if you may repeat the call, or if the
// call must also outlast a restart of the primary. The write then leaves a receipt in the store for
// ten minutes.
//
// The call repeats the write by itself until ctx ends. It cannot know of earlier calls, so every
// other failure matches ErrUnconfirmed, unless the arguments are wrong. Then call again, with the
// same ID and arguments.
//
// An ID is good for five minutes. After that, a write whose outcome the primary does not know fails
// with ErrUnconfirmed and ErrVersionGone, and is never carried out. Stop trying then.
//
// The keys of a batch must be in one slot, so give them one {tag}. Otherwise the write fails with
// ErrInvalid. So does another write to that slot under the same ID. Transact takes any keys, but no
// Once: to make it safe to repeat, let its function look for a key of the request, and set it.
func Once(id RequestID) WriteOption { return once(id) }

// Add adds delta to the integer that a key holds, in one step at the primary, and returns the sum.
// A key that holds nothing counts as 0. The value is decimal text, as strconv.FormatInt writes it.
// After ErrNotInteger or ErrOverflow nothing was changed.
//
// An existing expiry stays. TTL, ExpireAt and Evictable apply only if this Add makes the key. So the
// window of a rate limit ends, however often it is counted in.
//
// Add counts once, even if it has to be sent again in a failover: it draws an ID by itself. After
// ErrUnconfirmed it has counted once or not at all; pass Once to be able to find out. With AckLocal
// it draws no ID and is sent once, which is cheaper.
func (n *Node) Add(ctx context.Context, key []byte, delta int64, opts ...WriteOption) (int64, error) {
	ctx, c := n.newCall(ctx, "Add", key)
	defer c.recycle()
	w := &c.config
	w.op = request.Op{Kind: request.OpAdd, Key: key, Delta: delta}
	if err := w.apply(opts, ofCalls|aCondition|ofValues); err != nil {
		_, err = c.ends(Version{}, err)
		return 0, err
	}
	if w.request.Source == request.NoID && !w.opts.Local {
		w.request.Source = request.DrawnID
	}
	c.ops[0], w.opts.Request = w.op, &w.request
	if _, err := c.ends(n.n.Writes.Write(ctx, c.ops[:], w.opts)); err != nil {
		return 0, err
	}
	return w.request.Sum, nil
}
