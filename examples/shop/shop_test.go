package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/examples/shop/store"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

const (
	groups, copies = 3, 2
	hop            = time.Millisecond // how long a message takes
)

// shop is the shop on a split cluster. Its clients ask the replicas, and only primaries are killed.
type shop struct {
	*kvtest.Cluster
	t    *testing.T
	apis [groups]http.Handler
}

// inShop runs a test in virtual time. Ann, Bob and Eve are in different groups, and have 100 each.
func inShop(t *testing.T, test func(*testing.T, *shop)) {
	kvtest.Bubble(t, func(t *testing.T) {
		network := kvtest.WithNetwork(transport.NewNetwork(transport.WithLatency(hop)))
		s := &shop{Cluster: kvtest.NewGroup(t, copies, kvtest.Split(groups), network), t: t}
		owners := map[cluster.GroupID]bool{}
		for i, id := range people {
			s.apis[i] = api(store.Store{Node: s.Node(i*copies + 1)})
			s.want(200, "/customers/"+id, `{"email": "`+id+`@example.com", "balance": 100}`)
			g, _ := s.Node(0).View().Owner(cluster.KeySlot([]byte(store.Customers + id)))
			owners[g.ID] = true
		}
		if len(owners) != groups {
			t.Fatalf("the customers are in %d groups", len(owners))
		}
		s.want(200, "/products/tea", `{"seller": "bob", "price": 10, "stock": 3}`)
		test(t, s)
	})
}

var people = [groups]string{"ann", "bob", "eve"}

// ask sends a PUT through a replica, or a GET if there is no body.
func (s *shop) ask(via int, path, body string) *httptest.ResponseRecorder {
	w, method := httptest.NewRecorder(), http.MethodPut
	if body == "" {
		method = http.MethodGet
	}
	s.apis[via%groups].ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w
}

func (s *shop) want(code int, path, body string) {
	s.t.Helper()
	if w := s.ask(0, path, body); w.Code != code {
		s.t.Errorf("%s %s: %d %s, want %d", path, body, w.Code, w.Body, code)
	}
}

func get[T any](s *shop, path string) (v T) {
	s.t.Helper()
	if w := s.ask(0, path, ""); w.Code != 200 || json.Unmarshal(w.Body.Bytes(), &v) != nil {
		s.t.Errorf("%s: %d %s", path, w.Code, w.Body)
	}
	return v
}

func (s *shop) wantState(ann, bob, eve, stock int64) {
	s.t.Helper()
	want := map[string]int64{"ann": ann, "bob": bob, "eve": eve}
	if got := get[store.Report](s, "/report").Balances; !maps.Equal(got, want) {
		s.t.Errorf("the balances are %v, want %v", got, want)
	}
	got := get[[]store.Entry[store.Product]](s, "/products")
	if len(got) != 1 || got[0].Value.Stock != stock {
		s.t.Errorf("the products are %v, want a stock of %d", got, stock)
	}
}

func TestRefusalsChangeNothing(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		s.want(200, "/orders/1", `{"customer": "ann", "product": "tea", "count": 1}`)
		s.want(200, "/transfers/1", `{"from": "eve", "to": "ann", "amount": 95}`)
		s.want(200, "/transfers/2", `{"from": "ann", "to": "ann", "amount": 5}`)

		s.want(409, "/orders/1", `{"customer": "ann", "product": "tea", "count": 1}`)
		s.want(422, "/orders/2", `{"customer": "ann", "product": "tea", "count": 3}`)
		s.want(422, "/orders/2", `{"customer": "eve", "product": "tea", "count": 1}`)
		s.want(404, "/orders/2", `{"customer": "ann", "product": "gin", "count": 1}`)
		s.want(400, "/orders/2", `{"customer": "ann", "product": "tea", "count": -1}`)
		s.want(409, "/transfers/1", `{"from": "eve", "to": "ann", "amount": 95}`)
		s.want(422, "/transfers/3", `{"from": "eve", "to": "ann", "amount": 6}`)
		s.want(404, "/transfers/3", `{"from": "ann", "to": "nobody", "amount": 1}`)
		s.want(400, "/transfers/3", `{"from": "ann", "to": "eve", "amount": -1}`)
		s.want(400, "/transfers/3", `{"from": `)
		s.want(400, "/products/gin", `{"seller": "bob", "price": 9000000000000000000}`)
		s.want(400, "/customers/dan", `{"email": "dan"}`)
		s.want(400, "/customers?limit=0", "")
		s.wantState(185, 110, 5, 2)
		if orders := get[[]store.Entry[store.Order]](s, "/orders"); len(orders) != 1 {
			t.Errorf("the orders are %v, want only the first", orders)
		}
	})
}

func TestAddressesAreUnique(t *testing.T) {
	inShop(t, func(_ *testing.T, s *shop) {
		s.want(409, "/customers/dan", `{"email": "Ann@example.com"}`)
		s.want(409, "/customers/bob/email", `{"email": "ann@example.com"}`)
		s.want(409, "/customers/dan", `{"email": "bob@example.com"}`)
		s.want(200, "/customers/ann/email", `{"email": "ann@example.com"}`)
		s.want(200, "/customers/ann/email", `{"email": "ann@example.org"}`)
		s.want(409, "/customers/dan", `{"email": "ann@example.org"}`)
		s.want(200, "/customers/dan", `{"email": "ann@example.com"}`)
	})
}

func TestPagesAreInOrder(t *testing.T) {
	inShop(t, func(t *testing.T, s *shop) {
		for _, id := range []string{"zoe", "al", "dan", "cy"} {
			s.want(200, "/customers/"+id, `{"email": "`+id+`@example.com"}`)
		}
		s.Kill(0)
		var got []string
		for after := ""; len(got) < 4; {
			var ids []string
			for _, e := range get[[]store.Entry[store.Customer]](s, "/customers?limit=3&after="+after) {
				ids, after = append(ids, e.ID), e.ID
			}
			got = append(got, strings.Join(ids, " "))
		}
		if want := []string{"al ann bob", "cy dan eve", "zoe", ""}; !slices.Equal(got, want) {
			t.Errorf("the pages are %q, want %q", got, want)
		}
	})
}

// Each run kills a primary at another moment of the same rush. No request fails for that.
func TestPrimaryIsKilled(t *testing.T) {
	for i := range testkit.BySize(6, 6, 150) {
		delay := time.Duration(i*testkit.BySize(7, 7, 1))*hop + hop/2
		t.Run(delay.String(), func(t *testing.T) {
			inShop(t, func(t *testing.T, s *shop) {
				var clients sync.WaitGroup
				clients.Go(func() {
					s.race(1, "/customers/new", `{"email": "new@example.com"}`, 409)
				})
				clients.Go(func() {
					s.race(3, "/orders/", `{"customer": "ann", "product": "tea", "count": 1}`, 422)
				})
				clients.Go(func() {
					s.race(2, "/transfers/", `{"from": "eve", "to": "ann", "amount": 40}`, 422)
				})
				defer s.checkReports()()
				time.Sleep(delay)
				s.Kill(i % groups * copies)
				clients.Wait()
				b := get[store.Report](s, "/report").Balances
				if len(b) != 4 || b["ann"] != 150 || b["bob"] != 130 || b["eve"] != 20 {
					t.Errorf("the balances are %v", b)
				}
			})
		})
	}
}

// race sends a request under five IDs at once. So many have to win, and the others to be refused.
func (s *shop) race(winners int, path, body string, refusal int) {
	var wg sync.WaitGroup
	got, want := make([]int, 5), slices.Repeat([]int{refusal}, 5)
	for i := range got {
		if i < winners {
			want[i] = 200
		}
		wg.Go(func() { got[i] = s.ask(i, fmt.Sprint(path, i), body).Code })
	}
	wg.Wait()
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Errorf("%s is answered with %v, want %v", path, got, want)
	}
}

// checkReports lets three clients take reports, until stop is called.
func (s *shop) checkReports() (stop func()) {
	var wg sync.WaitGroup
	var stopped atomic.Bool
	for i := range 3 {
		wg.Go(func() {
			for !stopped.Load() {
				time.Sleep(time.Duration(1+2*i) * hop)
				if r := get[store.Report](s, "/report"); r.Total != 300 {
					s.t.Errorf("a report has a total of %d: %v", r.Total, r.Balances)
				}
			}
		})
	}
	return func() { stopped.Store(true); wg.Wait() }
}

// A report by a plain scan would see one half of some of these transfers.
func TestReportsAreExactAmongTransfers(t *testing.T) {
	inShop(t, func(_ *testing.T, s *shop) {
		defer s.checkReports()()
		for i := range 24 {
			s.want(200, fmt.Sprint("/transfers/", i), fmt.Sprintf(
				`{"from": %q, "to": %q, "amount": 7}`, people[i%groups], people[(i+1)%groups]))
		}
		s.wantState(100, 100, 100, 3)
	})
}

// Some runs kill the primary after the snapshot has begun, and before it is read.
func TestReportOutlastsItsPrimary(t *testing.T) {
	again := false
	for i := range 8 {
		inShop(t, func(t *testing.T, s *shop) {
			report := make(chan store.Report)
			go func() { report <- get[store.Report](s, "/report") }()
			time.Sleep(time.Duration(i)*hop + hop/2)
			s.Kill(0)
			r := <-report
			if again = again || r.Tries > 1; r.Total != 300 {
				t.Errorf("after a kill at hop %d the report is %+v", i, r)
			}
		})
	}
	if !again {
		t.Error("no run has lost its snapshot")
	}
}
