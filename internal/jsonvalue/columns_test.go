package jsonvalue

import (
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"
	"uuid"
)

type columnBase struct{ Inner int }

type refusesZero struct{ text *string }

func (r refusesZero) MarshalText() ([]byte, error) { return []byte(*r.text), nil }

// renaming stores Cents under another name, and Name as it is.
type renaming struct {
	Name  string
	Cents int
}

func (r renaming) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Name": r.Name, "amount": fmt.Sprint(r.Cents)})
}

func describeColumns(columns []Column) string {
	var words []string
	for _, c := range columns {
		word := fmt.Sprintf("%s:%s:%s", c.Name, c.Kind, c.Zero)
		if c.Quoted {
			word += ":quoted"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestColumnsOf(t *testing.T) {
	for _, c := range []struct {
		value any
		want  string
	}{
		{"no struct", ""},
		{struct {
			Name    string `json:"name,omitempty"`
			Skipped int    `json:"-"`
			ID      uint64 `json:",string"`
			Rate    *float32
			*columnBase
		}{}, `name:text:"" ID:integer:"0":quoted Rate:float:null Inner:integer:null`},
		{struct {
			At   *time.Time
			Day  struct{ time.Time }
			Key  []byte
			Any  any
			Raw  json.RawMessage
			Pair [2]bool
		}{}, `At:time:null Day:time:"0001-01-01T00:00:00Z" Key:bytes:null Any:json:null ` +
			`Raw:json:null Pair:json:[false,false]`},
		{struct {
			Big    big.Int
			Number json.Number
			ID     uuid.UUID
			Odd    refusesZero
		}{}, `Big:decimal:0 Number:decimal:0 ID:decimal:"00000000-0000-0000-0000-000000000000":quoted ` +
			`Odd:decimal:null:quoted`},
		{renaming{}, `Name:text:"" amount:decimal:"0":quoted`},
	} {
		if got := describeColumns(ColumnsOf(reflect.TypeOf(c.value))); got != c.want {
			t.Errorf("%T:\n got: %s\nwant: %s", c.value, got, c.want)
		}
	}
}
