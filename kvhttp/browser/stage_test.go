package browser

import (
	"context"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

// still is a page as a real node has sent it. Most nodes run in virtual time, where no browser can
// ask them. So a state that lasts for a moment holds still, however slow the browser is.
type still struct{ *httptest.ResponseRecorder }

func record(h http.Handler, url string) still {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, url, nil))
	return still{w}
}

func (s still) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	maps.Copy(w.Header(), s.Header())
	w.WriteHeader(s.Code)
	_, _ = w.Write(s.Body.Bytes())
}

var tag = regexp.MustCompile(`<[^>]*>`)

func (s still) text() string {
	_, main, _ := strings.Cut(s.Body.String(), "<main>")
	main, _, _ = strings.Cut(main, "</main>")
	return html.UnescapeString(strings.Join(strings.Fields(tag.ReplaceAllString(main, " ")), " "))
}

// album holds stills by name. A name that begins with "cluster" is that of the cluster's page.
type album map[string]still

// keep waits until the text of a page matches all patterns, and keeps the page.
func (a album) keep(t *testing.T, name string, h http.Handler, patterns ...string) {
	t.Helper()
	url := "/"
	if strings.HasPrefix(name, "cluster") {
		url = "/cluster"
	}
	end := time.Now().Add(2 * time.Minute)
	for tick := time.Tick(170 * time.Millisecond); ; <-tick {
		a[name] = record(h, url)
		text := a[name].text()
		lacks := func(p string) bool { return !regexp.MustCompile(p).MatchString(text) }
		if !slices.ContainsFunc(patterns, lacks) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s does not say %q: %s", name, patterns, text)
		}
	}
}

// stage is a cluster in virtual time.
type stage struct {
	*testing.T
	album  album
	ctx    context.Context
	net    *transport.Network
	voters []consensus.Peer
	shared cluster.Coordinator // of the nodes, if there are no voters
	adjust func(*kv.Options)
}

// process is a node, with what dies with it.
type process struct {
	*kv.Node
	http.Handler
	id   string
	kill func()
}

// newStage has automatic failover with voters, and manual failover without.
func newStage(t *testing.T, a album, voters ...string) *stage {
	s := &stage{T: t, album: a, ctx: testcluster.Within(t, time.Hour), net: transport.NewNetwork(),
		shared: cluster.NewMemory(), adjust: func(*kv.Options) {}}
	t.Cleanup(func() { must(t, s.shared.Close()) })
	for _, id := range voters {
		s.voters = append(s.voters, consensus.Peer{ID: id, Addr: id + ".internal:7000"})
	}
	return s
}

func (s *stage) start(id string) *process {
	s.Helper()
	end, err := s.net.Listen(transport.MemoryOptions{NodeID: cluster.NodeID(id), ClusterID: "shop",
		Addr: id + ".internal:7000"})
	must(s.T, err)
	s.Cleanup(func() { _ = end.Close() })
	o := kv.Options{ID: id, Transport: end, Coordinator: s.shared,
		StatusURL: "http://" + id + ".invalid/status/"}
	if s.voters != nil {
		o.Coordinator, err = consensus.Open(s.ctx, consensus.Options{ID: id, Transport: end,
			Peers: s.voters, Dir: s.voterDir(id), Readmit: true})
		must(s.T, err)
	}
	s.adjust(&o)
	n, err := kv.Open(s.ctx, o)
	must(s.T, err)
	p := &process{n, kvhttp.Status(n), id, func() {
		s.net.Kill(cluster.NodeID(id))
		if s.voters != nil {
			_ = o.Coordinator.Close()
		}
		_ = n.Close()
		_ = end.Close()
	}}
	s.Cleanup(p.kill)
	return p
}

func (s *stage) voterDir(id string) string {
	if slices.ContainsFunc(s.voters, func(p consensus.Peer) bool { return p.ID == id }) {
		return s.TempDir()
	}
	return ""
}

// group gives slots to a primary, and waits until its replicas are in sync.
func (s *stage) group(name string, slots cluster.SlotSet, primary *process, replicas ...*process) {
	s.Helper()
	_, err := primary.AssignSlots(s.ctx, slots, kv.GroupName(name))
	must(s.T, err)
	for _, r := range replicas {
		must(s.T, r.Join(s.ctx, name))
	}
}

func (s *stage) keep(name string, p *process, patterns ...string) {
	s.Helper()
	s.album.keep(s.T, name, p, patterns...)
}

// never fails if the text of a page that was kept matches a pattern.
func (s *stage) never(name, pattern string) {
	s.Helper()
	if found := regexp.MustCompile(pattern).FindString(s.album[name].text()); found != "" {
		s.Errorf("%s says %q", name, found)
	}
}
