package table

import (
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
)

// Door is what a Reader offers the tables beyond its interface.
type Door = hook.Door[*kv.Node, kv.Reader, kv.ScanOption, kv.Item]

// The Readers of package kv share the part that has their door, so this checks them all.
var _ hook.Reader[Door] = (*kv.ReadTx)(nil)

// DoorOf returns the door of a Reader, or a stand-in if the Reader is a user's own.
func DoorOf(r kv.Reader) Door {
	if own, ok := r.(hook.Reader[Door]); ok {
		return hook.DoorOf(own)
	}
	return plainDoor{r}
}

// plainDoor stands in for the door of a user's own Reader. It has no node.
type plainDoor struct{ r kv.Reader }

func (plainDoor) Node() *kv.Node                                   { return nil }
func (plainDoor) Candidates() kv.ScanOption                        { return kv.KeysOnly() }
func (plainDoor) Count([]byte, []kv.ScanOption) (int, bool, error) { return 0, false, nil }
func (plainDoor) Notes() *hook.Notes                               { return nil }
func (plainDoor) IsLimited() bool                                  { return false }
func (plainDoor) Moments() Moments                                 { return nil }
func (plainDoor) Glance(func(kv.Reader))                           {}
func (plainDoor) ReadTransact(func(kv.Reader) error) error         { return errors.ErrUnsupported }

// ScanMany scans the prefixes one after the other.
func (d plainDoor) ScanMany(
	prefixes [][]byte, opts [][]kv.ScanOption, _ *int,
) ([][]kv.Item, error) {
	found := make([][]kv.Item, len(prefixes))
	for i, prefix := range prefixes {
		for it, err := range d.r.Scan(prefix, opts[i]...) {
			if err != nil {
				return nil, err
			}
			found[i] = append(found[i], it)
		}
	}
	return found, nil
}

// ScanPage is how many entries one request of a scan returns.
const ScanPage = 256
