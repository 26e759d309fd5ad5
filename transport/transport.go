package transport

import (
	"context"
	"unsafe"

	"github.com/hessonite/kv/cluster"
)

// Protocol names the purpose of a stream. The accepting side has one handler for each protocol. A
// name is 1 to 64 bytes of printable ASCII.
type Protocol string

// Peer is the other end of a stream.
type Peer struct {
	// ID is the node's ID, or "" if it is not known yet. If it is given to Dial, the other end must
	// have that ID.
	ID   cluster.NodeID
	Addr string
}

// Transport connects nodes. All methods are safe for concurrent use.
type Transport interface {
	// Addr returns the address that others dial, as advertised.
	Addr() string
	// Dial opens a stream to a peer. It returns when the peer has accepted the stream for that
	// protocol. Errors match ErrUnreachable, ErrWrongPeer, ErrWrongCluster, ErrVersion,
	// ErrNoHandler, ErrClosed or the context's error. ctx limits Dial only, not the stream.
	Dial(ctx context.Context, to Peer, p Protocol) (Stream, error)
	// Handle sets the handler of a protocol. The handler runs in its own goroutine for each
	// accepted stream. The stream is closed when the handler returns. A second Handle for a
	// protocol replaces the first one for new streams.
	//
	// remove removes the handler, closes the streams that it accepted, and waits for the running
	// handlers.
	Handle(p Protocol, h func(Stream)) (remove func())
	// Close closes the listener and every stream, and waits for the handlers. It is idempotent.
	Close() error
}

// Stream carries frames in order, without silent loss. Either a frame that Send accepted arrives,
// after all those before it, or the stream breaks for both ends.
//
// One goroutine may send while another one receives. But only one goroutine at a time may call
// Send, and only one Recv. Any goroutine may call Close at any time, which makes both return.
type Stream interface {
	// Send sends a frame. It owns the frame's bytes from the call on, even if it fails: nobody may
	// change them any more. It blocks while the peer is slow. A cancelled Send breaks the stream.
	Send(ctx context.Context, f Frame) error
	// Recv returns the next frame, or io.EOF after the peer's CloseWrite. The stream remains usable
	// after a cancelled Recv.
	Recv(ctx context.Context) (Frame, error)
	// Peer returns the other end. The handshake has verified its ID.
	Peer() Peer
	// CloseWrite tells the peer that no more frames follow.
	CloseWrite() error
	// Close ends the stream. Frames in flight may be lost, except after CloseWrite: then everything
	// that was sent still arrives if the peer continues to receive. Close is idempotent.
	Close() error
}

// TrySender is implemented by streams that can tell whether Send would wait. It is optional.
type TrySender interface {
	Stream
	// TrySend sends the frame if that is possible without waiting, and reports whether it did. Any
	// number of goroutines may call it at once, also while another one calls Send. If it returns
	// false, the stream is full or broken, or the frame is too large, and the frame still belongs
	// to the caller.
	TrySend(f Frame) bool
}

// ArrivalCounter is implemented by streams that can tell how much has arrived, so that a large
// frame on a slow link does not look like silence. For other streams, only whole frames are
// noticed.
type ArrivalCounter interface {
	Stream
	// Arrived returns how many bytes of frames have arrived so far, whether they were received by
	// Recv or not. It includes those of an unfinished frame. It does not count what the transport
	// sends by itself, such as heartbeats, because that tells nothing about the peer's handlers.
	// The count never goes down. Arrived does not wait, and may be called at any time.
	Arrived() int64
}

// Frame is one message: a small head and an optional body, so that bulk data can be sent without
// copying. Both arrive exactly as they were sent.
type Frame struct {
	Head []byte
	Body []byte

	release func()
	// sum is the CRC-32C of the length bytes at summed. It is the sum of Body as long as nobody has
	// put another slice there.
	sum    uint32
	length uint32
	summed *byte
}

// NewFrame returns a frame whose Release calls release once. It is for transports. Senders write
// Frame{Head: …, Body: …}.
func NewFrame(head, body []byte, release func()) Frame {
	return Frame{Head: head, Body: body, release: release}
}

// Release returns the buffers of a received frame to the transport. Head and Body must not be used
// afterwards. Release is optional: a receiver that wants to keep the bytes does not call it, and
// then owns them.
func (f *Frame) Release() {
	if r := f.release; r != nil {
		f.release = nil
		r()
	}
}

// SetBodySum tells the transport that the CRC-32C (Castagnoli) of Body is sum. A sender that has
// computed it anyway spares the transport from computing it again. If the sum is wrong, the peer
// considers the frame corrupt. The sum belongs to the present Body: if the frame gets another one,
// it has no sum.
func (f *Frame) SetBodySum(sum uint32) {
	f.sum = sum
	f.length = uint32(len(f.Body))
	f.summed = unsafe.SliceData(f.Body)
}

// BodySum returns the CRC-32C of Body, if it is known. For a received frame, the transport has
// verified Body with this sum. In process, where Body is the same memory that was sent, it is the
// sum that the sender set. So code that needs a checksum of the received body need not compute one.
func (f *Frame) BodySum() (sum uint32, ok bool) {
	ok = f.summed != nil && f.summed == unsafe.SliceData(f.Body) && int(f.length) == len(f.Body)
	return f.sum, ok
}

// Len returns the number of bytes in Head and Body.
func (f *Frame) Len() int { return len(f.Head) + len(f.Body) }
