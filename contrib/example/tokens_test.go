package main

import (
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/contrib/kvfiber"
	"github.com/hessonite/kv/contrib/kvscs"
	"github.com/hessonite/kv/kvtest"
)

// atLevel runs a test on one node of a cluster with a feature level. raise sets the highest.
func atLevel(t *testing.T, level uint32, test func(t *testing.T, n *kv.Node, raise func())) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 1,
			kvtest.WithCoordinator(cluster.WithView(cluster.View{Version: 1, Level: level})))
		n := c.Node(0)
		test(t, n, func() {
			for n.View().Level < cluster.MaxLevel {
				_, _ = c.Coordinator.Propose(t.Context(), cluster.SetLevel{Level: cluster.MaxLevel})
				time.Sleep(100 * time.Millisecond)
			}
		})
	})
}

// sessionStore is what both adapters do with a session. v0.6 stores one under prefix and its token.
type sessionStore struct {
	prefix string
	get    func(token string) ([]byte, error)
	set    func(token string, data []byte) error
	delete func(token string) error
}

func sessionStores(n *kv.Node) []sessionStore {
	s, f := kvscs.New(n, "shop"), kvfiber.New(n, "shop")
	find := func(token string) ([]byte, error) {
		data, _, err := s.Find(token)
		return data, err
	}
	commit := func(token string, data []byte) error {
		return s.Commit(token, data, time.Now().Add(time.Hour))
	}
	set := func(token string, data []byte) error { return f.Set(token, data, time.Hour) }
	return []sessionStore{{"scs/shop/", find, commit, s.Delete}, {"fiber/shop/", f.Get, set, f.Delete}}
}

func TestSessionsAreSharedWithV06UntilTheLevelRises(t *testing.T) {
	atLevel(t, 8, func(t *testing.T, n *kv.Node, raise func()) {
		ctx, stores := t.Context(), sessionStores(n)
		for _, s := range stores {
			for _, token := range []string{"secret-a", "secret-b", "secret-c"} {
				is(t, s.set(token, []byte("old")), nil)
				equal(t, "for v0.6", string(result(n.Get(ctx, []byte(s.prefix+token))).of(t)), "old")
			}
			is(t, s.delete("secret-a"), nil)
			is(t, result(n.Get(ctx, []byte(s.prefix+"secret-a"))).err, kv.ErrNotFound)
		}
		raise()
		for _, s := range stores {
			equal(t, "a stored session", string(result(s.get("secret-b")).of(t)), "old")
			is(t, s.set("secret-b", []byte("new")), nil)
			equal(t, "a moved session", string(result(s.get("secret-b")).of(t)), "new")
			is(t, s.delete("secret-c"), nil)
			equal(t, "an ended session", result(s.get("secret-c")).of(t), nil)
		}
		for it, err := range n.Scan(ctx, nil) {
			is(t, err, nil)
			if strings.Contains(string(it.Key), "secret") {
				t.Errorf("got the key %q", it.Key)
			}
		}
	})
}

func TestOnlyHashesOfTokensAreWritten(t *testing.T) {
	atLevel(t, 9, func(t *testing.T, n *kv.Node, _ func()) {
		from := result(n.Position(t.Context())).of(t)
		for _, s := range sessionStores(n) {
			is(t, s.delete("unknown"), nil)
			is(t, s.set("token", []byte("data")), nil)
			is(t, s.delete("token"), nil)
		}
		const hash = "3c469e9d6c5875d37a43f353d4f88e61"
		want := []string{"scs/shop#/{1651}", "scs/shop#/{1651}", "scs/shop#ended/{1651}", "fiber/shop#/{5869}",
			"fiber/shop#/{5869}"}
		for e, err := range n.Watch(t.Context(), nil, from) {
			is(t, err, nil)
			equal(t, "the written key", string(e.Key), want[0]+hash)
			if want = want[1:]; len(want) == 0 {
				break
			}
		}
	})
}

func TestARequestThatIsUnderWayUndoesNoLogout(t *testing.T) {
	manager := scsManagers()
	for _, level := range []uint32{8, 9} {
		atLevel(t, level, func(t *testing.T, n *kv.Node, _ func()) {
			sessions := manager(nodeHost{n})
			login := result(sessions.Load(t.Context(), "")).of(t)
			sessions.Put(login, "user", "ann")
			token, _, err := sessions.Commit(login)
			is(t, err, nil)
			slow := result(sessions.Load(t.Context(), token)).of(t)
			is(t, sessions.Destroy(result(sessions.Load(t.Context(), token)).of(t)), nil)
			_, _, err = sessions.Commit(slow)
			is(t, err, nil)
			after := result(sessions.Load(t.Context(), token)).of(t)
			equal(t, "the user after the logout", sessions.GetString(after, "user"), "")
		})
	}
}
