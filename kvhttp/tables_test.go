//go:build heavy

package kvhttp_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

func TestThePageShowsTablesWithoutTheirData(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		n, ctx := kvtest.NewGroup(t, 1).Node(0), t.Context()
		h := kvhttp.Status(n)
		page := func() string {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/cluster", nil))
			return w.Body.String()
		}
		if strings.Contains(page(), "Tables") || n.Status().Index.State != kv.IndexNone {
			t.Error("got tables, or a key index, in a store without tables")
		}
		users := kvtable.New("users", func(id string) kvtable.Key { return kvtable.K("secret", id) },
			kvtable.Options[string]{Partitioned: true})
		users.Index("same", func(id string) kvtable.Key { return kvtable.K("secret") })
		tc.Must(t, users.Prepare(ctx, n))
		put := func(id string) {
			tc.Must(t, n.Transact(ctx, func(tx *kv.Tx) error { return users.Put(tx, id) }))
		}
		await := func(records string) {
			t.Helper()
			for end := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Second) {
				if strings.Contains(page(), `"Records">`+records+"<") {
					return
				} else if time.Now().After(end) {
					t.Fatalf("got %s, want %s records", page(), records)
				}
			}
		}
		put("secret 1")
		await("1")
		put("secret 2")
		page()
		time.Sleep(time.Second)
		if got := page(); strings.Contains(got, "secret") || !strings.Contains(got, "same:") ||
			!strings.Contains(got, `"Records">1<`) {
			t.Errorf("got %s, want the earlier figures, and no data", got)
		}
		await("2")
	})
}
