package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
	"github.com/hessonite/kv/kvtest"
)

// trial is the service on three hosts. An endpoint takes a second to answer, and one whose URL is
// http://down fails until it is mended.
type trial struct {
	*testing.T
	*kvtest.Hosts
	mended   sync.Map
	received sync.Map // by URL and body
}

func run3(t *testing.T, f func(*trial)) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := &trial{T: t}
		c.Hosts = kvtest.NewHosts(t, 3,
			kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Parts = parts(c.post) }))
		c.call(0, "PUT /tenants/acme", "", 200)
		f(c)
	})
}

func (c *trial) service(i int) Service { return Service{c.Node(i)} }

func (c *trial) post(ctx context.Context, url, _ string, body []byte) error {
	time.Sleep(time.Second)
	if _, mended := c.mended.Load(url); url == "http://down" && !mended {
		return errors.New("it is down")
	}
	c.received.Store(url+" "+string(body), nil)
	return ctx.Err()
}

func (c *trial) call(host int, line, body string, want int) string {
	c.Helper()
	method, path, _ := strings.Cut(line, " ")
	w := httptest.NewRecorder()
	c.service(host).api().ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	if w.Code != want {
		c.Fatalf("%s: %d %s, want %d", line, w.Code, w.Body, want)
	}
	return w.Body.String()
}

// count returns how many records all pages of a list have.
func (c *trial) count(host int, path string) (count int) {
	for page := (kvtable.Page[struct{}]{}); ; {
		text := c.call(host, "GET /tenants/acme/"+path+"&limit=7&after="+page.Next, "", 200)
		_ = json.Unmarshal([]byte(text), &page)
		if count += len(page.Items); page.Next == "" {
			return count
		}
	}
}

func (c *trial) hasUsage(host int, want string) {
	c.Helper()
	if got := c.call(host, "GET /tenants/acme/usage", "", 200); got != want+"\n" {
		c.Errorf("the usage: got %s, want %s", got, want)
	}
}

func TestEveryEventArrivesThoughAHostDies(t *testing.T) {
	run3(t, func(c *trial) {
		c.call(1, "PUT /tenants/acme", "", 409)
		c.call(1, "PUT /tenants/acme/endpoints/1", `{"Name":"a","URL":"http://a"}`, 200)
		c.call(2, "PUT /tenants/acme/endpoints/2", `{"Name":"a","URL":"http://b"}`, 409)
		c.call(2, "PUT /tenants/acme/endpoints/2", `{"Name":"b","URL":"file:///b"}`, 400)
		c.call(2, "PUT /tenants/acme/endpoints/2", `{"Name":"b","URL":"http://b","Status":"paused"}`, 200)
		for i := range 40 {
			c.call(i%3, fmt.Sprint("PUT /tenants/acme/events/", i%20), fmt.Sprint(i%20), 200)
		}
		time.Sleep(time.Second / 2)
		dead := c.Primary([]byte("any"))
		c.Kill(dead)
		time.Sleep(40 * time.Second)
		for i := range 20 {
			if _, ok := c.received.Load(fmt.Sprint("http://a ", i)); !ok {
				c.Errorf("event %d has not arrived", i)
			}
		}
		live := (dead + 1) % 3
		all, done := c.count(live, "deliveries?"), c.count(live, "deliveries?status=delivered")
		if all != 20 || done != 20 || c.count(live, "endpoints?status=paused") != 1 {
			c.Errorf("%d of %d deliveries are done", done, all)
		}
		c.hasUsage(live, `[{"Endpoint":"1","Outcome":"delivered","Requests":20,"Bytes":30}]`)

		c.call(live, "DELETE /tenants/acme", "", 200)
		c.call(live, "PUT /tenants/acme/events/late", "1", 404)
		time.Sleep(time.Second)
		for _, table := range []string{"tenants", "endpoints", "events", "deliveries", "attempts"} {
			for _, kind := range []string{"/r/", "/i/", "/u/"} {
				left, err := c.Node(live).Count(c.Context(), []byte("kvtable/"+table+kind))
				if left > 0 {
					c.Errorf("%d keys are left in %s%s (%v)", left, table, kind, err)
				}
			}
		}
	})
}

func TestTenantsWithLongNamesShareNoLane(t *testing.T) {
	run3(t, func(c *trial) {
		long, jobs := strings.Repeat("ä", 50), kvqueue.New[int]("unserved", kvqueue.Options{})
		err := c.Node(0).Transact(c.Context(), func(tx *kv.Tx) error {
			return errors.Join(jobs.Put(tx, 1, Tenant{rand.Text(), long + "1"}.lane()),
				jobs.Put(tx, 2, Tenant{rand.Text(), long + "2"}.lane()))
		})
		lanes := map[any]bool{}
		for j := range jobs.List(c.Node(0).Reader(c.Context()), kvqueue.Filter{}) {
			lanes[j.Lane] = true
		}
		if len(lanes) != 2 || err != nil {
			c.Errorf("got the lanes %v and %v, want two", lanes, err)
		}
	})
}

func TestDeadLettersTheFeedAndTheCleanUp(t *testing.T) {
	run3(t, func(c *trial) {
		c.call(0, "PUT /tenants/acme/endpoints/1", `{"Name":"a","URL":"http://down"}`, 200)
		ctx, hangUp := context.WithCancel(c.Context())
		feed := httptest.NewRecorder()
		var reader sync.WaitGroup
		reader.Go(func() {
			c.service(2).api().ServeHTTP(feed,
				httptest.NewRequestWithContext(ctx, "GET", "/tenants/acme/feed", nil))
		})
		time.Sleep(time.Second)
		c.call(0, "PUT /tenants/acme/events/1", `{}`, 200)
		time.Sleep(3 * time.Minute)
		var dead []kvqueue.DeadJob[Address]
		_ = json.Unmarshal([]byte(c.call(1, "GET /dead", "", 200)), &dead)
		if len(dead) != 1 || dead[0].Error != "it is down" ||
			c.count(1, "deliveries?status=dead") != 1 {
			c.Fatalf("the dead letters are %+v", dead)
		}
		if j, err := outbox.Get(c.Node(1).Reader(c.Context()), dead[0].ID); j.Lane != "acme" {
			c.Errorf("got the lane %v and %v, want the tenant's name", j.Lane, err)
		}
		c.mended.Store("http://down", nil)
		c.call(1, "POST /dead/"+dead[0].ID+"/retry", "", 200)
		time.Sleep(2 * time.Second)
		hangUp()
		reader.Wait()
		if text := feed.Body.String(); strings.Count(text, "id: ") != 10 ||
			!strings.Contains(text, `"Status":"delivered","Tries":9`) {
			c.Errorf("the feed has shown:\n%s", text)
		}
		c.hasUsage(1, `[{"Endpoint":"1","Outcome":"delivered","Requests":1,"Bytes":2},`+
			`{"Endpoint":"1","Outcome":"failed","Requests":8,"Bytes":16}]`)

		for days, want := range []int{6: 1, 7: 0}[6:] {
			night := &kvqueue.Job[Chore]{Period: time.Now().AddDate(0, 0, 6+days)}
			if err := tidy(c.Context(), c.Node(0), night); c.count(0, "deliveries?") != want {
				c.Errorf("after %d days, not %d deliveries are left: %v", 6+days, want, err)
			}
		}
		c.hasUsage(1, `[]`)
	})
}

func TestTheScreenOfDeliveries(t *testing.T) {
	run3(t, func(c *trial) {
		c.call(0, "PUT /tenants/other", "", 200)
		for _, tenant := range []string{"acme", "other"} {
			c.call(0, "PUT /tenants/"+tenant+"/endpoints/up", `{"Name":"a","URL":"http://up"}`, 200)
			c.call(0, "PUT /tenants/"+tenant+"/endpoints/off", `{"Name":"b","URL":"http://down"}`, 200)
			for _, event := range []string{"order-2", "refund-1", "order-1"} {
				c.call(0, "PUT /tenants/"+tenant+"/events/"+event, `{}`, 200)
				time.Sleep(time.Second)
			}
		}
		for c.count(0, "deliveries?status=delivered")+c.count(0, "deliveries?status=dead") < 6 {
			time.Sleep(10 * time.Second)
		}
		for form, want := range map[string]string{
			"limit=2&page=1":                       "6: refund-1/off refund-1/up",
			"words=ord&status=delivered&desc=1":    "2: order-1/up order-2/up",
			"words=is+DOWN+order&limit=1":          "2: order-2/off",
			"endpoint=up&sort=status":              "3: order-2/up refund-1/up order-1/up",
			"words=refund&sort=tries&desc=1":       "2: refund-1/off refund-1/up",
			"words=refund&status=cancelled&page=9": "0:",
		} {
			var screen Screen
			_ = json.Unmarshal([]byte(c.call(1, "GET /tenants/acme/deliveries?"+form, "", 200)), &screen)
			got := fmt.Sprint(screen.Total, ":")
			for _, d := range screen.Items {
				got += " " + d.Event + "/" + d.Endpoint
			}
			if got != want {
				c.Errorf("%s shows %q, want %q", form, got, want)
			}
		}
		c.call(1, "GET /tenants/acme/deliveries?sort=colour", "", 400)
	})
}

func TestEndpointsOfTheFirstVersion(t *testing.T) {
	run3(t, func(c *trial) {
		type first struct {
			Tenant, ID, Name, URL string
			Paused                bool
		}
		table := kvtable.New("endpoints", func(e first) key { return k(e.Tenant, e.ID) })
		table.Unique("name", func(e first) key { return k(e.Tenant, e.Name) })
		if err := c.service(0).ofTenant(c.Context(), "acme", func(tx *kv.Tx, t Tenant) error {
			return table.Put(tx, first{t.ID, "1", "old", "http://a", true})
		}); err != nil {
			c.Fatal(err)
		}
		if c.count(1, "endpoints?status=paused") != 1 {
			c.Error(c.call(1, "GET /tenants/acme/endpoints", "", 200))
		}
	})
}

func TestPost(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != r.Header.Get("Idempotency-Key") {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		}
	}))
	defer server.Close()
	if good, bad := post(t.Context(), server.URL, "1", []byte("1")),
		post(t.Context(), server.URL, "1", nil); good != nil || bad == nil {
		t.Error(good, bad)
	}
}
