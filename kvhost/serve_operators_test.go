//go:build heavy

package kvhost

import (
	"context"
	"strings"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
)

func TestOnlyServeOperatorsAnswersThePagesEarly(t *testing.T) {
	operators, clients, goOn := newSite(t), newSite(t), make(chan struct{})
	operators.o.Parts = []kv.Part{ServeOperators(operators.addr, kvhttp.AdminOptions{}, echo),
		Serve(clients.addr, kvhttp.AdminOptions{}, echo),
		kv.PartFunc(func(context.Context, *kv.Node) error { <-goOn; return nil })}
	h, err := Open(operators.ctx, operators.o)
	must(t, err)
	defer func() { must(t, h.Close()) }()
	operators.answers("200 <!DOCTYPE", "/status/")
	operators.answers("301", "/status")
	operators.answers("503", "/statuses")
	clients.answers("503", "/status/")
	link := `"url": "http://` + operators.addr + `/status/"`
	if got := operators.get("/status/cluster.json"); !strings.Contains(got, link) {
		t.Errorf("want %s in %s", link, got)
	}
	close(goOn)
	must(t, h.Ready(operators.ctx))
	operators.answers("200 <!DOCTYPE", "/status/cluster")
	operators.answers("200 routes /statuses", "/statuses")
	clients.answers("200 routes /status/", "/status/")
}

func TestLinkToTheStatusPages(t *testing.T) {
	for _, c := range []struct{ addr, advertise, want string }{
		{"10.0.1.1:8001", "10.0.0.1:7001", "http://10.0.1.1:8001/status/"},
		{":8001", "n1.example:7001", "http://n1.example:8001/status/"},
		{"[::]:8001", "[fd00::1]:7001", "http://[fd00::1]:8001/status/"},
		{"127.0.0.1:8001", "127.0.0.1:7001", "http://127.0.0.1:8001/status/"},
		{"localhost:8001", "10.0.0.1:7001", ""},
		{"10.0.0.1:0", "10.0.0.1:7001", ""},
		{":8001", "", ""},
	} {
		part := ServeOperators(c.addr, kvhttp.AdminOptions{}, nil).(listener)
		if got := part.statusURL(c.advertise); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
