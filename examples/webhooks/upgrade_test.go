package main

import (
	"archive/zip"
	"context"
	"maps"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtest"
)

// testdata/3797848a.zip is a directory that the executable of this example wrote at that commit,
// v0.8. Never write it anew. The tenants acme and globex each have three events. All have reached
// endpoint 1, and each has failed five times at endpoint 2. Endpoint 3 is paused.
func TestTheUpgradeFromV08(t *testing.T) {
	files, err := zip.OpenReader("testdata/3797848a.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	kvtest.Bubble(t, func(t *testing.T) {
		afterItWasClosed := time.Date(2027, 1, 8, 19, 3, 10, 0, time.UTC)
		time.Sleep(time.Until(afterItWasClosed))
		// The entry of v0.8 is still in each roster. To wait for it as a rival would take longer.
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		succeed := func(context.Context, string, string, []byte) error { return nil }
		var seen []map[string]string // before and after the tables are prepared
		look := []kv.Part{kv.PartFunc(func(ctx context.Context, n *kv.Node) error {
			records, err := storedRecords(ctx, n)
			seen = append(seen, records)
			return err
		})}
		h, err := kvhost.Start(ctx, kvhost.Options{Dir: dir},
			slices.Concat(look, parts(succeed), look)...)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		if before, after := seen[0], seen[1]; len(before) != 62 || !maps.Equal(before, after) {
			t.Errorf("the start has changed some of the %d records, which should be 62", len(before))
		}

		answers := func(line, body string, code int, want string) {
			t.Helper()
			method, path, _ := strings.Cut(line, " ")
			w := httptest.NewRecorder()
			r := httptest.NewRequest(method, path, strings.NewReader(body))
			Service{h.Node()}.api().ServeHTTP(w, r)
			if w.Code != code || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: got %d %s, want %d with %s", line, w.Code, w.Body, code, want)
			}
		}
		answers("PUT /tenants/globex", "", 409, "")
		answers("GET /tenants/acme/endpoints?status=paused", "", 200, `"Name":"spare"`)
		answers("GET /tenants/acme/deliveries?words=order", "", 200, `"Total":6`)
		answers("PUT /tenants/acme/events/order-1", "0", 200, "") // it exists
		answers("PUT /tenants/acme/events/order-4", "4", 200, "")

		time.Sleep(2 * time.Minute) // for the retries, and the checks of the tables
		answers("GET /tenants/acme/deliveries?status=delivered", "", 200, `"Total":8`)
		answers("GET /tenants/globex/deliveries?status=delivered", "", 200, `"Total":6`)
		answers("GET /tenants/acme/usage", "", 200,
			`{"Endpoint":"2","Outcome":"delivered","Requests":4,"Bytes":34},`+
				`{"Endpoint":"2","Outcome":"failed","Requests":15,"Bytes":165}]`)
		checkNoTableIsAtFault(t, h.Node())
	})
}

// checkNoTableIsAtFault fails if the check in the background has found anything.
func checkNoTableIsAtFault(t *testing.T, n *kv.Node) {
	status, err := kvhttp.Survey(t.Context(), n)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range status.Problems {
		if strings.HasPrefix(p.Kind, "table_") {
			t.Error(p.Text)
		}
	}
	for _, notice := range status.Notices {
		if notice.Kind == "table_repaired" {
			t.Error(notice.Text)
		}
	}
}

// storedRecords returns the expiry and the bytes of each record. Those list its index keys too.
func storedRecords(ctx context.Context, n *kv.Node) (map[string]string, error) {
	records := map[string]string{}
	for _, table := range []string{"tenants", "endpoints", "events", "deliveries", "attempts"} {
		for it, err := range n.Reader(ctx).Scan([]byte("kvtable/" + table + "/r/")) {
			if err != nil {
				return nil, err
			}
			records[string(it.Key)] = it.ExpiresAt.String() + string(it.Value)
		}
	}
	return records, nil
}
