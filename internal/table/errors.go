package table

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
)

// These are the errors that package kvtable has under the same names, and explains.
var (
	ErrExists     = kverr.ErrRecordExists
	ErrTaken      = kverr.ErrKeyTaken
	ErrDangling   = kverr.ErrDangling
	ErrReferenced = kverr.ErrReferenced
	ErrSchema     = kverr.ErrTableSchema
	ErrBuilding   = kverr.ErrBuilding
)

// notFoundError is kv.ErrNotFound with the table or index that was asked. It leaves out the key,
// which may be a token or an address, and so it also needs no allocation.
type notFoundError[In interface{ Title() string }] struct{ in In }

func notFoundIn[In interface{ Title() string }](in In) error { return notFoundError[In]{in} }

func (e notFoundError[In]) Error() string { return kv.ErrNotFound.Error() + " in " + e.in.Title() }
func (e notFoundError[In]) Unwrap() error { return kv.ErrNotFound }

// Duplicate is a key of an index that several records have, or would have.
type Duplicate struct {
	Key Key
	IDs []Key
}

// TakenError is a unique violation. Users get it as a kvtable.TakenError.
type TakenError struct {
	Table, Index string
	Duplicates   []Duplicate
	ForOperator  bool // the text names the records, and the remedy
}

func (e *TakenError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v: index %q of table %q", ErrTaken, e.Index, e.Table)
	for _, d := range e.Duplicates {
		fmt.Fprintf(&b, "; key %s", d.Key.Quoted())
		if e.ForOperator {
			b.WriteString(" of the records " + QuoteAll(d.IDs))
		}
	}
	if e.ForOperator {
		b.WriteString("; change such records so that their keys differ, or delete those that " +
			"nobody needs")
	}
	return b.String()
}

// Is makes a TakenError match ErrTaken.
func (e *TakenError) Is(target error) bool { return target == ErrTaken }

// NamingRecords makes a TakenError in err name its records, and returns err. It is for the upkeep
// of a table, whose errors only the operator sees.
func NamingRecords(err error) error {
	if e, ok := errors.AsType[*TakenError](err); ok {
		e.ForOperator = true
	}
	return err
}

// QuoteAll returns several keys for a message.
func QuoteAll(keys []Key) string {
	texts := make([]string, len(keys))
	for i, key := range keys {
		texts[i] = key.Quoted()
	}
	return strings.Join(texts, " ")
}
