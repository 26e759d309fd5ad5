package cluster

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// NodeID names a node, uniquely in a cluster. The operator chooses it. If it is left empty, it is
// generated.
type NodeID string

// Epoch numbers the leader terms of a group. It rises by one with each term, also when
// the same node leads again: no incarnation serves in an epoch that it did not open. Zero is no
// epoch.
type Epoch uint64

// LSN is a log sequence number: the position of a record in a group's log. Each record gets the
// next number. LSNs never restart within a store. Zero is the position before the first record.
type LSN uint64

// Incarnation identifies one run of a node. It is a random number that the node draws each time it
// is opened. Zero is none.
type Incarnation uint64

// ID is a random 128-bit identifier. The zero ID identifies nothing.
type ID [16]byte

// GroupID identifies a group: a primary and its replicas.
type GroupID ID

// StoreID identifies a node's data. It changes whenever data that was there may be missing.
type StoreID ID

// ReignID identifies a leader term. It tells apart two terms with the same epoch, which
// exist only if a history was lost.
type ReignID ID

// TransitionID identifies one failover or hand-over of a group.
type TransitionID ID

// NewID returns a random ID.
func NewID() ID {
	var id ID
	rand.Read(id[:]) // never fails: crypto/rand ends the process rather than return weak numbers
	return id
}

// NewGroupID returns a random GroupID.
func NewGroupID() GroupID { return GroupID(NewID()) }

// NewStoreID returns a random StoreID.
func NewStoreID() StoreID { return StoreID(NewID()) }

// NewReignID returns a random ReignID.
func NewReignID() ReignID { return ReignID(NewID()) }

// NewTransitionID returns a random TransitionID.
func NewTransitionID() TransitionID { return TransitionID(NewID()) }

// NewIncarnation returns a random Incarnation other than zero.
func NewIncarnation() Incarnation {
	for {
		id := NewID()
		if n := binary.LittleEndian.Uint64(id[:]); n != 0 {
			return Incarnation(n)
		}
	}
}

// IsZero reports whether the ID is the zero ID, which identifies nothing.
func (id ID) IsZero() bool { return id == ID{} }

// String returns the ID as 32 hexadecimal digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// ParseID parses the output of ID.String.
func ParseID(s string) (ID, error) {
	var id ID
	if len(s) == 2*len(id) { // Decode does not check whether id has the space
		if _, err := hex.Decode(id[:], []byte(s)); err == nil {
			return id, nil
		}
	}
	return ID{}, fmt.Errorf("%w: %q is not an ID of 32 hexadecimal digits", ErrInvalid, s)
}

// MarshalText returns the same text as String.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText parses the output of MarshalText.
func (id *ID) UnmarshalText(b []byte) error {
	v, err := ParseID(string(b))
	if err == nil {
		*id = v
	}
	return err
}

// IsZero reports whether the ID is the zero ID, which identifies nothing.
func (id GroupID) IsZero() bool { return id == GroupID{} }

// String returns the ID as 32 hexadecimal digits.
func (id GroupID) String() string { return ID(id).String() }

// MarshalText returns the same text as String.
func (id GroupID) MarshalText() ([]byte, error) { return ID(id).MarshalText() }

// UnmarshalText parses the output of MarshalText.
func (id *GroupID) UnmarshalText(b []byte) error { return (*ID)(id).UnmarshalText(b) }

// IsZero reports whether the ID is the zero ID, which identifies nothing.
func (id StoreID) IsZero() bool { return id == StoreID{} }

// String returns the ID as 32 hexadecimal digits.
func (id StoreID) String() string { return ID(id).String() }

// MarshalText returns the same text as String.
func (id StoreID) MarshalText() ([]byte, error) { return ID(id).MarshalText() }

// UnmarshalText parses the output of MarshalText.
func (id *StoreID) UnmarshalText(b []byte) error { return (*ID)(id).UnmarshalText(b) }

// IsZero reports whether the ID is the zero ID, which identifies nothing.
func (id ReignID) IsZero() bool { return id == ReignID{} }

// String returns the ID as 32 hexadecimal digits.
func (id ReignID) String() string { return ID(id).String() }

// MarshalText returns the same text as String.
func (id ReignID) MarshalText() ([]byte, error) { return ID(id).MarshalText() }

// UnmarshalText parses the output of MarshalText.
func (id *ReignID) UnmarshalText(b []byte) error { return (*ID)(id).UnmarshalText(b) }

// IsZero reports whether the ID is the zero ID, which identifies nothing.
func (id TransitionID) IsZero() bool { return id == TransitionID{} }

// String returns the ID as 32 hexadecimal digits.
func (id TransitionID) String() string { return ID(id).String() }

// MarshalText returns the same text as String.
func (id TransitionID) MarshalText() ([]byte, error) { return ID(id).MarshalText() }

// UnmarshalText parses the output of MarshalText.
func (id *TransitionID) UnmarshalText(b []byte) error { return (*ID)(id).UnmarshalText(b) }
