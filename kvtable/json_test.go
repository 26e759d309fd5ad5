package kvtable

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/hessonite/kv"
)

// namedState is written and read by its name, through the methods of json/v2.
type namedState int

var stateNames = []string{"new", "paid"}

func (s namedState) MarshalJSONTo(e *jsontext.Encoder) error {
	return json.MarshalEncode(e, stateNames[s])
}

func (s *namedState) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	var name string
	err := json.UnmarshalDecode(d, &name)
	*s = namedState(slices.Index(stateNames, name))
	return err
}

// withField declares a table whose records have an ID and the field V, with a json tag.
func withField(like any, tag string) *table {
	of := reflect.StructOf([]reflect.StructField{{Name: "ID", Type: reflect.TypeFor[string]()},
		{Name: "V", Type: reflect.TypeOf(like), Tag: reflect.StructTag(`json:"` + tag + `"`)}})
	return newTable("rows", reflect.New(of).Interface(),
		func(v any) coreKey { return newKey(column(v, "ID")) }, coreOptions{})
}

func TestPrepareRefusesATypeThatWouldReadOtherValues(t *testing.T) {
	type address struct{ City string }
	for _, c := range []struct {
		old, next  *table
		value, why string
	}{
		{withField(0.0, ""), withField(float32(0), ""), `1234567.89`, "rounds to a float32"},
		{withField(0, ""), withField(0.0, ""), `9007199254740993`, "rounds to a float64"},
		{withField([]int{}, ""), withField([2]int{}, ""), `[1,2,3]`, "cuts off after 2"},
		{withField("", ""), withField("", "v,case:strict"), `"Ann"`, `spelled "v"`},
		{withField(address{}, ""), withField(address{}, ",embed"), `{"City":"Oslo"}`, `lacks "city"`},
		{withField(0, ""), withField(namedState(0), ""), `1`, "cannot be decoded"},
	} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			ctx := t.Context()
			must(t, c.old.prepare(ctx, n))
			putText(t, n, c.old, `{"ID":"odd","V":`+c.value+`}`)
			doesNotFit(t, c.next.prepare(ctx, n), c.why)
			must(t, n.Transact(ctx, func(tx *kv.Tx) error { return c.old.delete(tx, newKey("odd")) }))
			must(t, c.next.prepare(ctx, n))
			putText(t, n, c.next, `{"ID":"next"}`)
		})
	}
}

func TestAToolHidesNoRenaming(t *testing.T) {
	users := columns{"Name": "", "Phone": ""}.declare(coreOptions{})
	tool := columns{"Name": ""}.declare(coreOptions{})
	next := columns{"Name": "", "Mobile": ""}.declare(coreOptions{})
	for _, isOtherProgram := range []bool{true, false} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			ctx := t.Context()
			if isOtherProgram {
				startAsOther(t, n, users, tool)
			} else {
				must(t, errors.Join(users.prepare(ctx, n), tool.prepare(ctx, n)))
			}
			must(t, users.prepare(ctx, n))
			putText(t, n, users, `{"ID":"ann","Phone":"555"}`)
			doesNotFit(t, next.prepare(ctx, n), `lacks "mobile"`)
		})
	}
}
