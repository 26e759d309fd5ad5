//go:build heavy

package orders

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/testing/testtable"
)

func TestNoChangeOfAnEditIsLost(t *testing.T) {
	type line struct{ Item string }
	type cart struct {
		ID    string
		Note  string `json:",omitempty"`
		Price float64
		Lines []line
		Sizes map[string]int
	}
	id := func(c cart) table.Key { return table.NewKey(c.ID) }
	plain := testtable.New("carts", id, table.Options{})
	upgrading := testtable.New("carts", id, table.Options{Version: 1,
		Upgrade: func(_ int, data []byte) (any, error) {
			var old struct {
				ID    string
				Euros float64
			}
			err := json.Unmarshal(data, &old)
			return &cart{ID: old.ID, Price: 100 * old.Euros}, err
		}})
	const dropped = `{"ID":"a","Gone":"\u003cx","Price":1}`
	for _, c := range []struct {
		table              *table.Table
		old, next, refusal string
	}{
		{plain, `{"ID":"a"}`, `{"id":"a", "note":"x", "Price":1.50, "Sizes":{"s":0}}`, ""},
		{plain, `{"ID":"a","Note":"x"}`, `{"ID":"a","Note":""}`, ""},
		{plain, `{"ID":"a","Sizes":{"s":1}}`, `{"ID":"a","Sizes":{}}`, ""},
		{plain, dropped, `{"ID":"a","Gone":"<x","Price":2}`, ""},
		{plain, dropped, `{"ID":"a","Gone":"y","Price":1}`, "them: Gone;"},
		{plain, dropped, `{"ID":"a","Price":1}`, "them: Gone;"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Nose":"x"}`, "them: Nose;"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Nose":false}`, "them: nose;"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Lines":[{"Item":"x"},{"Iten":"y"}]}`, "Lines[1].Iten"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Note":"x","note":"y"}`, "two fields for one"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Price":9007199254740993}`, "Price"},
		{plain, `{"ID":"a"}`, `{"ID":"a","Price":"1"}`, "cannot decode"},
		{plain, `{"ID":"a"}`, `{"ID":"b"}`, "an ID cannot change"},
		{plain, `{"ID":"a"}`, `null`, "an ID cannot change"},
		{upgrading, `{"ID":"a","Euros":1,"Gone":1}`, `{"ID":"a","Euros":2,"Gone":1}`, ""},
		{upgrading, `{"ID":"a","Euros":1}`, `{"ID":"a","Euros":2,"Price":300}`, `field "Price"`},
	} {
		_, err := decodeEdit(c.table, &format.Record{ID: "a#", Data: []byte(c.old)}, []byte(c.next))
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s to %s: got %v, want the refusal %q", c.old, c.next, err, c.refusal)
		}
	}
	_, err := decodeEdit(plain, &format.Record{ID: "a#", Version: 1}, []byte(`{"ID":"a"}`))
	if !errors.Is(err, table.ErrSchema) {
		t.Errorf("got %v for a record of a higher version", err)
	}
}
