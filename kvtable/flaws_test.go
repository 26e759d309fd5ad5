//go:build heavy

package kvtable

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/hessonite/kv"
)

func TestAWriteAddsNoFlawButKeepsStoredOnes(t *testing.T) {
	type event struct {
		ID   string
		Seen bool
		Body json.RawMessage
	}
	id := func(e event) Key { return K(e.ID) }
	events, copies := New("events", id), New("copies", id)
	for _, body := range []string{"\"K\xf6ln\"", `"ok \ud83d"`, `{"a":1,"a":2}`} {
		bubble(t, func(t *testing.T, n *kv.Node) {
			ctx, flawed := t.Context(), event{ID: "a", Body: json.RawMessage(body)}
			is(t, put(t, n, events, flawed), kv.ErrInvalid)

			// An earlier release has stored it.
			must(t, n.Set(ctx, events.core.Keys.Record(K("a").text),
				[]byte(`1 0 $ {"ID":"a","Body":`+body+`}`)))
			must(t, put(t, n, events, flawed))
			is(t, put(t, n, copies, flawed), kv.ErrInvalid)
			must(t, n.Transact(ctx, func(tx *kv.Tx) error {
				e, err := events.Update(tx, K("a"), func(e *event) error {
					e.Seen = true
					return nil
				})
				return errors.Join(err, copies.Put(tx, e))
			}))
			e, err := copies.Get(n.Reader(ctx), K("a"))
			if string(e.Body) != body || !e.Seen || err != nil {
				t.Errorf("got %+v, %v", e, err)
			}
			flawed.Body = json.RawMessage(`[` + body + `,"\udc00"]`)
			is(t, put(t, n, events, flawed), kv.ErrInvalid)
		})
	}
}
