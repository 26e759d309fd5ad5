//go:build heavy

package kvtable

import (
	"database/sql"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/hessonite/kv"
)

func TestAFieldThatJSONHidesRefusesTheStart(t *testing.T) {
	type account struct {
		ID   int
		Hash string `json:"-"`
	}
	bubble(t, func(t *testing.T, n *kv.Node) {
		accounts := New("accounts", func(a account) Key { return K(a.ID) })
		for _, err := range []error{
			accounts.Prepare(t.Context(), n),
			accounts.PrepareInBackground(t.Context(), n),
			put(t, n, accounts, account{1, "$2a$10$"}), // as a tool that skips Prepare would
		} {
			is(t, err, kv.ErrInvalid)
			for _, text := range []string{"field Hash", "remove that tag", `kv:"-"`} {
				if !strings.Contains(err.Error(), text) {
					t.Errorf("the error lacks %q: %v", text, err)
				}
			}
		}
	})
}

// deletedAt has the definition and the JSON methods of gorm.DeletedAt.
type deletedAt sql.NullTime

func (d deletedAt) MarshalJSON() ([]byte, error) {
	if d.Valid {
		return json.Marshal(d.Time)
	}
	return json.Marshal(nil)
}

func (d *deletedAt) UnmarshalJSON(b []byte) error {
	if string(b) == "null" {
		d.Valid = false
		return nil
	}
	err := json.Unmarshal(b, &d.Time)
	d.Valid = err == nil
	return err
}

// oldMessage is a protocol buffer as generators wrote it before 2020.
type oldMessage struct {
	Name                 string   `json:"name,omitempty"`
	XXX_NoUnkeyedLiteral struct{} `json:"-"`
	XXX_unrecognized     []byte   `json:"-"`
	XXX_sizecache        int32    `json:"-"`
}

func TestTheTypesOfLibrariesCanBeStored(t *testing.T) {
	type model struct {
		ID      int
		Deleted deletedAt
		Message *apipb.Api
		Old     oldMessage
		Draft   string `json:"-" kv:"-"`
	}
	bubble(t, func(t *testing.T, n *kv.Node) {
		models := New("models", func(m model) Key { return K(m.ID) })
		must(t, models.Prepare(t.Context(), n))
		want := model{1, deletedAt{time.Now(), true},
			&apipb.Api{Name: "shop", Methods: []*apipb.Method{{Name: "Buy"}}},
			oldMessage{Name: "old", XXX_sizecache: 5}, "draft"}
		_, err := proto.Marshal(want.Message) // that fills its bookkeeping
		must(t, err)
		must(t, put(t, n, models, want, model{ID: 2}))
		got, err := models.Get(n.Reader(t.Context()), K(1))
		must(t, err)
		if !got.Deleted.Time.Equal(want.Deleted.Time) || !proto.Equal(got.Message, want.Message) ||
			got.Old.Name != "old" || got.Draft != "" {
			t.Errorf("got %+v", got)
		}
	})
}
