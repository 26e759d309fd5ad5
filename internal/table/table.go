package table

import (
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
)

// Options are kvtable.Options, which explains them, for values that are a *T.
type Options struct {
	Codec          *Codec
	Version        int
	Upgrade        func(version int, data []byte) (any, error)
	Expires        func(any) time.Time
	ExpiresVersion int
	Partitioned    bool
	MixedKeys      bool
	Dropped        []string
	Requires       []string
	Allows         []string
}

// Table is a kvtable.Table without its type. The compiler builds each method of a generic type anew
// for each T, called or not. So those only convert, and new code belongs here or to a package
// below.
type Table struct {
	Name      string
	ValueType reflect.Type // T
	ID        func(any) Key
	Options   Options
	Indexes   []*Index

	References []*Reference // to other tables
	Referrers  []*Reference // from other tables
	Sequences  []*Table     // that keep the last numbers
	Search     *Search      // may be nil

	Migrations []*Migration

	Instance int64       // tells the declarations of one process apart
	IsWriter atomic.Bool // a start has found that it may write, and does not only read

	Keys         format.Layout
	Seen         SeenTypes // of the IDs
	jsonTypes    jsonvalue.Types
	lastSchema   atomic.Pointer[parsedSchema]
	lastTypes    atomic.Pointer[format.Types]
	lastAccepted atomic.Pointer[acceptedTypes]
	lastTracked  atomic.Pointer[parsedTracked]
	Sweeping     sync.Map    // the nodes on which marks are worked off
	Unbuilt      atomic.Bool // PrepareInBackground has given up
	// HasUnnamed makes each write read the tracked migrations, although the schema shows none. A
	// start sets it while hosts of v0.9 may drop that field.
	HasUnnamed atomic.Bool
}

// Index is a kvtable.Index without its type.
type Index struct {
	Table    *Table
	Name     string
	Position int // among the indexes of the table
	keys     KeysFunc
	Unique   bool
	Sum      bool // it belongs to a Sum, and its keys are followed by amounts
	multi    bool // that Sum is a MultiSum
	Repeats  bool // it is no sum, and a record may have several keys in it
	Seen     SeenTypes
}

// KeysFunc appends the keys of a value to a list, in any order.
type KeysFunc func(list []string, v any) []string

// AppendKey appends a key to those of a KeysFunc, unless it stands for none.
func AppendKey(list []string, key Key) []string {
	if key.IsNone() {
		return list
	}
	return append(list, key.Text)
}

func mustBeName(name string) {
	if !format.IsName(name) {
		panic(fmt.Sprintf(`kvtable: the name %q is not 1 to 100 letters, digits, or "_.-"`, name))
	}
}

// Codec stands for the codec of a user.
type Codec struct {
	Name   string // of the user's type
	Encode func(any) ([]byte, error)
	Decode func([]byte) (any, error)
}

// New declares a table. It takes the type of the records from the pointer like, which may be nil.
func New(name string, like any, id func(any) Key, o Options) *Table {
	mustBeName(name)
	for _, migration := range slices.Concat(o.Requires, o.Allows) {
		mustBeName(migration)
	}
	t := &Table{
		Name:      name,
		ValueType: reflect.TypeOf(like).Elem(),
		ID:        id,
		Options:   o,
		Keys:      format.Layout{Prefix: format.Root + name + "/", Partitioned: o.Partitioned},
	}
	t.Seen.Shapes.declare(o.MixedKeys)
	t.Instance = nextDeclaration()
	return t
}

// AddIndexOfOne declares an index in which a record has at most one key.
func (t *Table) AddIndexOfOne(name string, key func(any) Key) *Index {
	return t.addIndex(name, func(list []string, v any) []string { return AppendKey(list, key(v)) })
}

// AddIndexOfMany declares an index in which a record may have several keys.
func (t *Table) AddIndexOfMany(name string, keys KeysFunc) *Index {
	x := t.addIndex(name, keys)
	x.Repeats = true
	return x
}

// mustBeNewName panics unless a further index, sum or search may have the name.
func (t *Table) mustBeNewName(name string) {
	mustBeName(name)
	if t.IndexNamed(name) != nil || (t.Search != nil && t.Search.Name == name) {
		panic(fmt.Sprintf("kvtable: table %q has two indexes named %q", t.Name, name))
	}
}

func (t *Table) addIndex(name string, keys KeysFunc) *Index {
	t.mustBeNewName(name)
	x := &Index{Table: t, Name: name, Position: len(t.Indexes), keys: keys}
	x.Seen.Shapes.declare(t.Options.MixedKeys)
	t.Indexes = append(t.Indexes, x)
	return x
}

// IndexNamed returns the declared index with a name, or nil.
func (t *Table) IndexNamed(name string) *Index {
	for _, x := range t.Indexes {
		if x.Name == name {
			return x
		}
	}
	return nil
}

// DeclaredIndex returns this program's declaration of a stored index or sum, or nil.
func (t *Table) DeclaredIndex(stored format.Index) *Index {
	if x := t.IndexNamed(stored.Name); x != nil && x.IsKindOf(stored) {
		return x
	}
	return nil
}

// Declaration returns the index as it enters the schema.
func (x *Index) Declaration() format.Index {
	return format.Index{Name: x.Name, Sum: x.Sum, Multi: x.multi}
}

// IsKindOf reports whether a stored index of this name is of the same kind.
func (x *Index) IsKindOf(stored format.Index) bool {
	return stored.Sum == x.Sum && stored.Multi == x.multi
}

// KeysOf returns the keys that a value has in the index, sorted, as a record lists them.
func (x *Index) KeysOf(v any) []string { return x.KeysIn(nil, v) }

// KeysIn is KeysOf with a buffer, which it overwrites.
func (x *Index) KeysIn(buffer []string, v any) []string {
	keys := x.keys(buffer[:0], v)
	if len(keys) < 2 {
		return keys
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// WithIndexes returns the table as a program would declare it that has only some of the indexes.
// Its upkeep leaves a record's keys in the others as they are.
func (t *Table) WithIndexes(keep func(*Index) bool) *Table {
	part := New(t.Name, t.NewValue(), t.ID, t.Options)
	for _, x := range t.Indexes {
		if keep(x) {
			part.Indexes = append(part.Indexes, x)
		}
	}
	if slices.ContainsFunc(part.Indexes, (*Index).IsSearch) {
		part.Search = t.Search
	}
	return part
}
