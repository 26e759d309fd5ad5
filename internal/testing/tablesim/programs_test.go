//go:build heavy

package tablesim

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// This file has a Go type for each release that TestDeployments can come to.

// fieldSet has a bit for each of the fields A to C. The other bits are for slips.
type fieldSet uint8

const (
	fieldNames          = "ABC"
	allFields  fieldSet = 7
	renamed    fieldSet = 8  // the missing field is called Z
	worded     fieldSet = 16 // N is a string
)

func (f fieldSet) String() (names string) {
	for i, name := range fieldNames + "Zw" {
		if f&(1<<i) != 0 {
			names += string(name)
		}
	}
	return names
}

// document has fields in a nested struct, and in a list.
type document[Top, Line any] struct {
	ID    string
	Top   Top
	Lines []Line
}

type (
	withoutC struct{ N int }
	withC    struct{ N, C int }
)

// release is what one deployment declares.
type release struct {
	fields            fieldSet
	version           int
	upgrades, indexed bool
}

// program is a release with its table and its queue. Its values go in and out as JSON.
type program interface {
	prepare(context.Context, *kv.Node) error
	dropIndex(context.Context, *kv.Node) error
	insert(tx *kv.Tx, id string) error
	update(tx *kv.Tx, id string) error
	list(kv.Reader) ([]string, error)
	putJob(tx *kv.Tx, id string) error
	work(context.Context, *kv.Node, func(value string))
	failures(context.Context, *kv.Node) (int64, error)
}

// Each type takes the compiler a second, so there are few.
var programs = map[string]func(release) program{
	"":    declare[*document[struct{}, withoutC]],
	"A":   declare[*document[struct{ A int }, withoutC]],
	"B":   declare[*document[struct{ B int }, withoutC]],
	"AB":  declare[*document[struct{ A, B int }, withoutC]],
	"C":   declare[*document[struct{}, withC]],
	"AC":  declare[*document[struct{ A int }, withC]],
	"BC":  declare[*document[struct{ B int }, withC]],
	"ABC": declare[*document[struct{ A, B int }, withC]],
	"BCZ": declare[*document[struct{ Z, B int }, withC]],
	"ACZ": declare[*document[struct{ A, Z int }, withC]],
	"ABZ": declare[*document[struct{ A, B int }, struct{ N, Z int }]],
	"w":   declare[*document[struct{}, struct{ N string }]],
}

func (r release) program() program { return programs[r.fields.String()](r) }

// typed takes pointers for T, so that all types share their code.
type typed[T any] struct {
	table *kvtable.Table[T]
	index *kvtable.Index[T]
	queue *kvqueue.Queue[T]
}

func declare[T any](r release) program {
	options := kvtable.Options[T]{Version: r.version}
	if r.upgrades {
		options.Upgrade = func(_ int, data []byte) (v T, _ error) {
			err := json.Unmarshal(data, &v)
			return v, err
		}
	}
	id := func(v T) kvtable.Key { return kvtable.K(idIn(jsonOf(v))) }
	p := typed[T]{table: kvtable.New("documents", id, options),
		queue: kvqueue.New[T]("documents", kvqueue.Options{Tries: 1})}
	if r.indexed {
		p.index = p.table.Index("id", id)
	}
	return p
}

func jsonOf(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

func idIn(text string) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(text, `{"ID":"`), `"`)
	return id
}

// filled returns a value with 7 in each field.
func filled[T any](id string) (v T) {
	_ = json.Unmarshal([]byte(`{"ID":"`+id+`","Top":{"A":7,"B":7},"Lines":[{"N":7,"C":7}]}`), &v)
	return v
}

func (p typed[T]) prepare(ctx context.Context, n *kv.Node) error { return p.table.Prepare(ctx, n) }
func (p typed[T]) insert(tx *kv.Tx, id string) error             { return p.table.Insert(tx, filled[T](id)) }
func (p typed[T]) putJob(tx *kv.Tx, id string) error             { return p.queue.Put(tx, filled[T](id)) }

func (p typed[T]) dropIndex(ctx context.Context, n *kv.Node) error {
	return p.table.DropIndex(ctx, n, "id")
}

func (p typed[T]) update(tx *kv.Tx, id string) error {
	_, err := p.table.Update(tx, kvtable.K(id), func(*T) error { return nil })
	return err
}

func (p typed[T]) list(r kv.Reader) (values []string, _ error) {
	all := p.table.All
	if p.index != nil {
		all = p.index.All
	}
	for v, err := range all(r, kvtable.Query{}) {
		if err != nil {
			return nil, err
		}
		values = append(values, jsonOf(v))
	}
	return values, nil
}

func (p typed[T]) work(ctx context.Context, n *kv.Node, f func(value string)) {
	_ = p.queue.Work(ctx, n, 2, func(_ context.Context, j *kvqueue.Job[T]) error {
		f(jsonOf(j.Value))
		return nil
	})
}

func (p typed[T]) failures(ctx context.Context, n *kv.Node) (int64, error) {
	s, err := p.queue.Stats(ctx, n)
	return s.Failures, err
}
