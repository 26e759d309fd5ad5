package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
)

const (
	// Prefix stands between the path at which the handler is mounted and the name of a route.
	Prefix = "/v1/"
	// Header marks answers of the handler, as opposed to those of a proxy. It also marks requests:
	// a page of another site cannot make a browser send it.
	Header = "Hessonite-Admin"
	// MaxOrder is the size limit of an order. The longest list of slots takes a quarter of it.
	MaxOrder = 256 << 10
)

// Order is one command of an operator.
type Order struct {
	Name   string   `json:"name"`
	Node   string   `json:"node,omitempty"`   // that must act; "" if any will do
	Target string   `json:"target,omitempty"` // the other node, or the group, voter or host
	Value  string   `json:"value,omitempty"`  // slots, an address, a number, "on" or "off"
	To     []string `json:"to,omitempty"`     // the nodes that leave in a split

	Adopt      bool `json:"adopt,omitempty"`
	Async      bool `json:"async,omitempty"`
	Force      bool `json:"force,omitempty"`
	AssertDead bool `json:"assert_dead,omitempty"`

	Basis string `json:"basis,omitempty"` // of the Check that the operator has agreed to
}

// ReadOrder decodes an order. It refuses unknown fields, because an order of a later release must
// not run without one of its conditions.
func ReadOrder(r io.Reader) (o Order, err error) {
	b, err := io.ReadAll(io.LimitReader(r, MaxOrder+1))
	if err != nil {
		return o, err
	}
	if len(b) > MaxOrder {
		return o, fmt.Errorf("it is longer than %d bytes", MaxOrder)
	}
	if !json.Valid(b) { // the decoder would ignore what follows the first value
		return o, errors.New("it is not JSON")
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	err = d.Decode(&o)
	return o, err
}

// Check says what an order would do.
type Check struct {
	Text      []string      `json:"text"`      // paragraphs; indented ones are not to be wrapped
	Dangerous bool          `json:"dangerous"` // the operator must agree first
	Basis     string        `json:"basis"`     // "": nothing is to run, and Text is the answer
	Limit     time.Duration `json:"limit"`     // after which the handler gives the order up
}

// Result is the answer to an order that has succeeded.
type Result struct {
	Text string `json:"text"`
}

// Identity is the answer to "GET identity": the cluster that a process belongs to.
type Identity struct {
	Cluster string `json:"cluster"` // the transport's ClusterID
	// Generation is zero until the process has found a cluster, or if its coordinator has none.
	Generation cluster.ID `json:"generation"`
}

// Kind tells the client what to do about an Error.
type Kind string

// Kinds of errors.
const (
	Failed    Kind = "failed"    // repeating it will not help
	Denied    Kind = "denied"    // the caller is no operator
	Passing   Kind = "passing"   // it has not happened, and the cause may pass by itself
	Elsewhere Kind = "elsewhere" // another process must take it
	Changed   Kind = "changed"   // it has not happened, because its Basis holds no more
	Unknown   Kind = "unknown"   // it may have happened, or may still happen
)

// Error is the body of every answer of the handler whose status is not 200.
type Error struct {
	Kind    Kind   `json:"kind"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error.
func Errorf(kind Kind, format string, args ...any) error {
	return &Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// KindOf returns the kind of the first *Error in err, or "".
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return ""
}

// Quote returns a text as one word of a shell.
func Quote[S ~string](s S) string {
	const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.,:/@"
	if s != "" && strings.Trim(string(s), safe) == "" {
		return string(s)
	}
	// In fish a backslash counts within single quotes too.
	return "'" + strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`).Replace(string(s)) + "'"
}
