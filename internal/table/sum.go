package table

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

// AddSum declares the index of a sum, whose keys are followed by their amounts.
func (t *Table) AddSum(name string, multi bool, keys KeysFunc) *Index {
	if t.Options.Expires != nil {
		panic(fmt.Sprintf("kvtable: table %q has Options.Expires, and so can have no sum", t.Name))
	}
	x := t.addIndex(name, keys)
	x.Sum = true
	x.multi = multi
	return x
}

// AppendCounted is AppendKey for a sum.
func AppendCounted(list []string, amount int64, key Key) []string {
	if key.IsNone() {
		return list
	}
	return append(list, format.Counted(key.Text, amount))
}

// HasSum reports whether the program declares a sum for the table.
func (t *Table) HasSum() bool {
	return slices.ContainsFunc(t.Indexes, func(x *Index) bool { return x.Sum })
}

// Total is what a sum has for one key.
type Total struct {
	Key        Key
	Count, Sum int64
}

// Tally adds up counts and amounts by their keys. The amounts may pass through any value.
type Tally map[string]*Counted

// Add adds a count and an amount to those of a key.
func (t Tally) Add(key string, count, amount int64) {
	c := t[key]
	if c == nil {
		c = new(Counted)
		t[strings.Clone(key)] = c // it may be a part of a record's long head
	}
	c.Count += count
	c.Amount.Add(&c.Amount, big.NewInt(amount))
}

// Counted is what a Tally has for one key.
type Counted struct {
	Count  int64
	Amount big.Int
}

// ParseCounter returns the value of a counter, which is 0 if it does not exist. ok is false if it
// holds no integer.
func ParseCounter(it kv.Item) (value int64, ok bool) {
	value, err := strconv.ParseInt(string(it.Value), 10, 64)
	return value, err == nil || !it.Exists()
}
