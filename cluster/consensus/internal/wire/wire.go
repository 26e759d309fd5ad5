package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
)

// The messages between coordinators. The head of a request has its kind, number, time left (ms) and
// generation. The head of an answer has the number and a code. The body depends on the kind. If the
// code is not CodeOK, the body holds an error text, or the leader's address.

// Kind is the kind of a request.
type Kind byte

// The kinds of requests.
const (
	AskPropose Kind = iota + 1 // body: a command; answer: a view
	AskBeat                    // body: a beat; answer: a grant
	AskRelease                 // body: a beat
	AskLease                   // body: a group; answer: how long its lease may still last, in ns
	AskAdd                     // body: ID and address of a voter
	AskRemove                  // body: ID of a voter
	AskVoters                  // answer: pairs of ID and address
	AskWatch                   // answers: views, until the stream ends
	// AskProbe has an introduction as its body, and a probeAnswer as its answer. Every coordinator
	// answers it, not only the leader.
	AskProbe
	AskJoin     // body: an introduction
	AskLevel    // body: a node, its incarnation, and the feature level that it knows
	AskAlive    // body: a group; answer: how much longer each member counts as alive
	AskServerID // body: a claim; answer: an assignment
	AskLoss     // answer, by every coordinator: the text of its ErrMajorityLost, or nothing
	AskMark     // body: a mark; answer, by every voter of the generation: a log report
	AskTrial    // body: health.LeaderVerdict.Reach; answer, by every voter: nothing, if it passes
	AskClaim    // body and answer, by every host: which cluster it is in
	AskTerm     // body: a server ID and a term; answer, by every voter: nothing, if it has both
	AskTime     // body and answer, by every coordinator: see package clustertime
)

// Code says how a request has ended.
type Code byte

// The codes that stand for no error.
const (
	CodeOK Code = iota
	CodeNotLeader
	codeError // codes above it are indexes of Sentinels
)

// Sentinels are the errors that keep their identity on the wire. Their order never changes. New
// ones are added at the end.
var Sentinels = []error{
	cluster.ErrInvalid, cluster.ErrStaleCommand, cluster.ErrRefused, cluster.ErrUnknownNode,
	cluster.ErrUnknownGroup, cluster.ErrSlotOwned,
	cluster.ErrAlive, cluster.ErrFeatureLevel, cluster.ErrUnavailable, cluster.ErrClosed,
	ErrOtherCluster, ErrProtocol, ErrStateLost,
}

// CodeOf returns the code that carries the identity of err.
func CodeOf(err error) Code {
	for i, s := range Sentinels {
		if errors.Is(err, s) {
			return codeError + 1 + Code(i)
		}
	}
	return codeError
}

// RemoteError is an error that came from another coordinator.
type RemoteError struct {
	Text  string
	Cause error
}

func (e *RemoteError) Error() string { return e.Text }
func (e *RemoteError) Unwrap() error { return e.Cause }

// ErrorOf returns the error of an answer with that code and body.
func ErrorOf(c Code, text string) error {
	// If the error is not known here, neither is the outcome of the request.
	e := &RemoteError{Text: text, Cause: cluster.ErrUnavailable}
	if i := int(c) - int(codeError) - 1; i >= 0 && i < len(Sentinels) {
		e.Cause = Sentinels[i]
	}
	return e
}

// Request is the head of a request.
type Request struct {
	Kind       Kind
	ID         uint64
	Timeout    time.Duration
	Generation cluster.ID
}

// The highest byte of the ID of a request on a Link is the feature level that its sender knows.
// Every release only sends IDs back, so this needs no new format.
const levelShift = 56

// SenderLevel returns the feature level that the sender knows, or 0 if the request names none.
func (r Request) SenderLevel() uint32 { return uint32(r.ID >> levelShift) }

// Head encodes the request.
func (r Request) Head() []byte {
	b := []byte{byte(r.Kind)}
	b = binary.LittleEndian.AppendUint64(b, r.ID)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.Timeout/time.Millisecond))
	return append(b, r.Generation[:]...)
}

const requestHead = 1 + 8 + 8 + 16

// DecodeRequest is the inverse of Request.Head.
func DecodeRequest(b []byte) (r Request, err error) {
	if len(b) != requestHead {
		return r, fmt.Errorf("%w: request header has an invalid length: %d bytes", ErrProtocol,
			len(b))
	}
	r.Kind, r.ID = Kind(b[0]), binary.LittleEndian.Uint64(b[1:])
	left := binary.LittleEndian.Uint64(b[9:])
	r.Timeout = time.Duration(min(left, uint64(time.Hour/time.Millisecond))) * time.Millisecond
	copy(r.Generation[:], b[17:])
	return r, nil
}

// AnswerHead encodes the head of the answer to request id.
func AnswerHead(id uint64, c Code) []byte {
	return append(binary.LittleEndian.AppendUint64(nil, id), byte(c))
}

// DecodeAnswer is the inverse of AnswerHead.
func DecodeAnswer(b []byte) (id uint64, c Code, err error) {
	if len(b) != 9 {
		return 0, 0, fmt.Errorf("%w: answer header has an invalid length: %d bytes", ErrProtocol,
			len(b))
	}
	return binary.LittleEndian.Uint64(b), Code(b[8]), nil
}

// End is d.End for the body of a message. Its error matches ErrProtocol.
func End(d *codec.Decoder) error {
	if err := d.End(); err != nil {
		what := strings.TrimPrefix(err.Error(), codec.ErrMalformed.Error()+": ")
		return fmt.Errorf("%w: %s", ErrProtocol, what)
	}
	return nil
}
