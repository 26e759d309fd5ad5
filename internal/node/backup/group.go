package backup

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/pull"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/transport"
)

// request asks a member for a backup. It may open a stream of ProtoWatch. It begins with a zero
// group, which no request of a watch has.
type request struct {
	Group cluster.GroupID // zero: the group of the node
	Since cluster.Version
	Whole bool   // no other group may have slots
	Token uint64 // of a kept file; zero, and not sent, if the node should capture one
	stale bool   // this node's own copy will do, however old it is; not sent
}

// The first byte of each frame of the answer.
const (
	frameBytes  uint8 = iota + 1 // a part of the file; an empty one is a heartbeat
	frameDone                    // the version
	frameFailed                  // the error
)

// maxPart bounds the part of a file in one frame.
const maxPart = 1 << 20

func (r request) encode() []byte {
	var e codec.Encoder
	e.ID(cluster.GroupID{})
	e.ID(r.Group)
	wire.PutVersion(&e, r.Since)
	e.Bool(r.Whole)
	if r.Token != 0 {
		e.U64(r.Token)
	}
	return e.B
}

func decodeRequest(msg []byte) (r request, ok bool) {
	d := codec.Decoder{B: msg}
	mark := cluster.GroupID(d.ID())
	r = request{Group: d.ID(), Since: wire.ReadVersion(&d), Whole: d.Bool()}
	if len(d.B) > 0 {
		r.Token = d.U64()
	}
	return r, d.End() == nil && mark.IsZero() && !r.Group.IsZero()
}

// fits returns an error unless a backup of the group is what was asked for.
func (r request) fits(v cluster.View, group cluster.GroupID) error {
	if !r.Group.IsZero() && r.Group != group {
		return fmt.Errorf("%w: the node has left group %s", kverr.ErrRecovering, r.Group)
	}
	for id, g := range v.Groups {
		if r.Whole && id != group && !g.Slots.IsEmpty() {
			return &kverr.OpError{Op: "backup", Hint: "call kv.BackupDir or BackupCluster",
				Err: fmt.Errorf("%w: a file holds one group, and the cluster has more",
					kverr.ErrCrossGroup)}
		}
	}
	return nil
}

// backupWhole backs up the only group that has slots.
func (svc *Service) backupWhole(
	ctx context.Context, w io.Writer, r request,
) (cluster.Version, error) {
	if err := svc.state.NeedView(ctx); err != nil {
		return cluster.Version{}, kverr.InOp("backup", "", err)
	}
	v := svc.coord.View()
	for id, g := range v.Groups {
		if g.Slots.IsEmpty() {
			continue
		}
		r.Group, r.Whole = id, true
		if err := r.fits(v, id); err != nil {
			return cluster.Version{}, err
		}
		return svc.backupAtMember(ctx, w, r)
	}
	return cluster.Version{}, kverr.InOp("backup",
		"", fmt.Errorf("%w: no group has slots", kverr.ErrNoOwner))
}

// BackupGroup is Backup for any group. A node that is not in sync with it asks the primary. With
// stale, a member needs no primary to confirm that its copy is current.
func (svc *Service) BackupGroup(
	ctx context.Context, w io.Writer, group cluster.GroupID, since cluster.Version, stale bool,
) (cluster.Version, error) {
	return svc.backupAtMember(ctx, w, request{Group: group, Since: since, stale: stale})
}

func (svc *Service) backupAtMember(
	ctx context.Context, w io.Writer, r request,
) (at cluster.Version, err error) {
	ctx, done := svc.tasks.UntilCancel(ctx)
	defer done()
	if err := svc.state.NeedView(ctx); err != nil {
		return cluster.Version{}, kverr.InOp("backup", "", err)
	}
	v := svc.coord.View()
	g, known := v.Groups[r.Group]
	switch m, _ := g.Member(svc.cfg.ID); {
	case svc.tasks.Context().Err() != nil:
		err = kverr.ErrClosed
	case !known:
		err = fmt.Errorf("%w: there is no group %s", kverr.ErrInvalid, r.Group)
	case m.InSync:
		at, err = svc.backup(ctx, w, r)
	case svc.cfg.Transport == nil:
		err = fmt.Errorf("%w: a backup of another node needs a Transport", kverr.ErrInvalid)
	case g.Primary.IsZero():
		err = fmt.Errorf("%w: group %s has no primary", kverr.ErrRecovering, r.Group)
	default:
		primary := transport.Peer{ID: g.Primary.Node, Addr: v.Nodes[g.Primary.Node].Addr}
		at, err = svc.fetch(ctx, w, primary, r)
	}
	if err != nil {
		return cluster.Version{}, kverr.InOp("backup", "", kverr.ClosedOr(ctx, err))
	}
	return at, nil
}

func (svc *Service) fetch(
	ctx context.Context, w io.Writer, from transport.Peer, r request,
) (cluster.Version, error) {
	lost := func(err error) (cluster.Version, error) {
		if ctx.Err() != nil {
			return cluster.Version{}, context.Cause(ctx)
		}
		// Only the text: that the other node is closed must not look as if this one were.
		return cluster.Version{}, fmt.Errorf("%w: node %q: %v", kverr.ErrRecovering, from.ID, err)
	}
	s, err := pull.Open(ctx, svc.cfg, from, r.encode())
	if err != nil {
		return lost(err)
	}
	defer s.Close()
	for in := (receiver{w: w}); ; {
		f, err := pull.Recv(ctx, svc.cfg, s)
		if err != nil {
			return lost(err)
		}
		v, err := in.take(f.Body)
		f.Release()
		if err != nil || !v.IsZero() {
			return v, err
		}
	}
}

// receiver writes a file that comes in frames. It holds the last part back until the sender
// has succeeded: after an error the file must not be whole.
type receiver struct {
	w    io.Writer
	last []byte
}

// take returns the version of the backup after the last frame, and zero before.
func (in *receiver) take(msg []byte) (v cluster.Version, err error) {
	d := codec.Decoder{B: msg}
	var part []byte
	switch d.U8() {
	case frameBytes:
		part = d.Bytes()
	case frameDone:
		v = wire.ReadVersion(&d)
	case frameFailed:
		return v, wire.ReadError(&d)
	default:
		d.Fail("unknown kind of message")
	}
	if err = d.End(); err != nil || len(part) == 0 && v.IsZero() {
		return cluster.Version{}, err
	}
	if len(in.last) > 0 {
		var wrote int
		if wrote, err = in.w.Write(in.last); err == nil && wrote < len(in.last) {
			err = io.ErrShortWrite
		}
	}
	in.last = append(in.last[:0], part...)
	return v, err
}

// sender is the io.Writer of a backup for another node.
type sender struct {
	ctx    context.Context
	frames chan []byte
}

func (out sender) Write(b []byte) (int, error) {
	for part := range slices.Chunk(b, maxPart) {
		select {
		case out.frames <- encodePart(part):
		case <-out.ctx.Done():
			return 0, context.Cause(out.ctx)
		}
	}
	return len(b), nil
}

func encodePart(part []byte) []byte {
	e := codec.Encoder{B: make([]byte, 0, 1+binary.MaxVarintLen64+len(part))}
	e.U8(frameBytes)
	e.Bytes(part)
	return e.B
}

func encodeEnd(v cluster.Version, err error) []byte {
	var e codec.Encoder
	if err != nil {
		e.U8(frameFailed)
		wire.PutError(&e, err)
	} else {
		e.U8(frameDone)
		wire.PutVersion(&e, v)
	}
	return e.B
}

// Accept decodes the request for a backup that another node has sent. It returns false for any
// other message.
func (svc *Service) Accept(msg []byte) (pull.Answer, bool) {
	r, ok := decodeRequest(msg)
	if !ok {
		return nil, false
	}
	return func(ctx context.Context, s transport.Stream) { svc.serve(ctx, s, r) }, true
}

// serve sends a backup to another node. It sends heartbeats while the backup is throttled, or
// waits for the commit point.
func (svc *Service) serve(ctx context.Context, s transport.Stream, r request) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, end := sender{ctx, make(chan []byte)}, make(chan []byte, 1)
	wg.Go(func() {
		if r.Token != 0 {
			end <- encodeEnd(svc.sendKept(ctx, out.frames, r.Token))
		} else {
			end <- encodeEnd(svc.backup(ctx, out, r))
		}
	})
	beat := time.NewTicker(max(svc.cfg.LinkTimeout/4, time.Millisecond))
	defer beat.Stop()
	for ended := false; !ended; {
		var msg []byte
		select {
		case msg = <-out.frames:
		case msg = <-end:
			ended = true
		case <-beat.C:
			msg = encodePart(nil)
		}
		if ctx.Err() != nil || s.Send(ctx, transport.Frame{Body: msg}) != nil {
			return
		}
	}
	// The stream stays until the other node has read it all, and closes it.
	_ = s.CloseWrite()
	<-ctx.Done()
}
