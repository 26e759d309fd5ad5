package main

import (
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvfiber"
	"github.com/hessonite/kv/contrib/kvscs"
	"github.com/hessonite/kv/kvtest"
)

// onNode runs a test on one node.
func onNode(t *testing.T, test func(t *testing.T, n *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) { test(t, kvtest.NewGroup(t, 1).Node(0)) })
}

// unhash moves the only session of scs to where it was below feature level 9: under its token.
func unhash(t *testing.T, n *kv.Node, token string) {
	items := result(kv.Collect(n.Scan(t.Context(), []byte("scs/")))).of(t)
	equal(t, "keys of sessions", len(items), 1)
	prefix, _, _ := strings.Cut(string(items[0].Key), "#/")
	is(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
		tx.Delete(items[0].Key)
		tx.Set([]byte(prefix+"/"+token), items[0].Value, kv.ExpireAt(items[0].ExpiresAt))
		return nil
	}), nil)
}

// sessionStore is what both adapters do with a session. Below feature level 9, one was stored
// under prefix and its token.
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

func TestSessionsOfLevel8AreReadAndMoved(t *testing.T) {
	onNode(t, func(t *testing.T, n *kv.Node) {
		ctx := t.Context()
		for _, s := range sessionStores(n) {
			for _, token := range []string{"secret-b", "secret-c"} {
				is(t, n.Set(ctx, []byte(s.prefix+token), []byte("old"), kv.TTL(time.Hour)), nil)
			}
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
	onNode(t, func(t *testing.T, n *kv.Node) {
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
	for _, ofLevel8 := range []bool{false, true} {
		onNode(t, func(t *testing.T, n *kv.Node) {
			sessions := manager(nodeHost{n})
			login := result(sessions.Load(t.Context(), "")).of(t)
			sessions.Put(login, "user", "ann")
			token, _, err := sessions.Commit(login)
			is(t, err, nil)
			if ofLevel8 {
				unhash(t, n, token)
			}
			slow := result(sessions.Load(t.Context(), token)).of(t)
			is(t, sessions.Destroy(result(sessions.Load(t.Context(), token)).of(t)), nil)
			_, _, err = sessions.Commit(slow)
			is(t, err, nil)
			after := result(sessions.Load(t.Context(), token)).of(t)
			equal(t, "the user after the logout", sessions.GetString(after, "user"), "")
		})
	}
}
