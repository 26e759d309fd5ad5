package kvtable

import (
	"testing"
	"time"
	"uuid"

	"github.com/hessonite/kv"
)

func TestErrorsPrintKeysAsKvctlTakesThem(t *testing.T) {
	const id = "0192f0c1-7b3a-7c00-8000-0000000000b2"
	key := K(uuid.MustParse(id), time.Date(2027, 1, 5, 9, 30, 0, 0, time.UTC), "ann", 7)
	if got := key.quoted(); got != `(`+id+`, 2027-01-05T09:30:00Z, "ann", 7)` {
		t.Errorf("got %s", got)
	}
}

func TestAMissingRecordNamesItsTable(t *testing.T) {
	users := New("users", userID)
	byEmail := users.Unique("email", email)
	bubble(t, func(t *testing.T, n *kv.Node) {
		must(t, users.Prepare(t.Context(), n))
		r := n.Reader(t.Context())
		for want, err := range map[string]error{
			`key not found in table "users"`:                  second(users.Get(r, K("ann"))),
			`key not found in index "email" of table "users"`: second(byEmail.Get(r, K("a@x"))),
		} {
			is(t, err, kv.ErrNotFound)
			if err.Error() != want {
				t.Errorf("got %q, want %q", err, want)
			}
		}
	})
}
