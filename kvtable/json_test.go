//go:build heavy

package kvtable

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/deploy"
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
func withField(like any, tag string) *table.Table {
	of := reflect.StructOf([]reflect.StructField{{Name: "ID", Type: reflect.TypeFor[string]()},
		{Name: "V", Type: reflect.TypeOf(like), Tag: reflect.StructTag(`json:"` + tag + `"`)}})
	return table.New("rows", reflect.New(of).Interface(),
		func(v any) table.Key { return table.NewKey(column(v, "ID")) }, table.Options{})
}

func TestPrepareRefusesATypeThatWouldReadOtherValues(t *testing.T) {
	type address struct{ City string }
	for _, c := range []struct {
		old, next  *table.Table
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
			must(t, deploy.Prepare(ctx, n, c.old))
			putText(t, n, c.old, `{"ID":"odd","V":`+c.value+`}`)
			doesNotFit(t, deploy.Prepare(ctx, n, c.next), c.why)
			must(t, n.Transact(ctx, func(tx *kv.Tx) error { return cascade.Delete(tx, c.old, table.NewKey("odd")) }))
			must(t, deploy.Prepare(ctx, n, c.next))
			putText(t, n, c.next, `{"ID":"next"}`)
		})
	}
}

func TestAToolHidesNoRenaming(t *testing.T) {
	users := columns{"Name": "", "Phone": ""}.declare(table.Options{})
	tool := columns{"Name": ""}.declare(table.Options{})
	next := columns{"Name": "", "Mobile": ""}.declare(table.Options{})
	for _, isOtherProgram := range []bool{true, false} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			ctx := t.Context()
			if isOtherProgram {
				startAsOther(t, n, users, tool)
			} else {
				must(t, errors.Join(deploy.Prepare(ctx, n, users), deploy.Prepare(ctx, n, tool)))
			}
			must(t, deploy.Prepare(ctx, n, users))
			putText(t, n, users, `{"ID":"ann","Phone":"555"}`)
			doesNotFit(t, deploy.Prepare(ctx, n, next), `lacks "mobile"`)
		})
	}
}
