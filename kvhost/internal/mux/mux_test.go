package mux

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// greet answers with the names of both ends.
func greet(t *testing.T, tr transport.Transport) transport.Transport {
	t.Cleanup(func() { tr.Close() })
	tr.Handle("greet", func(s transport.Stream) {
		text := s.Peer().ID + " to " + tr.(transport.Identified).NodeID()
		s.Send(t.Context(), transport.Frame{Head: []byte(text)})
		s.CloseWrite()
	})
	return tr
}

func call(t *testing.T, from transport.Transport, to cluster.NodeID) error {
	s, err := from.Dial(t.Context(), transport.Peer{ID: to}, "greet")
	if err != nil {
		return err
	}
	defer s.Close()
	f, err := s.Recv(t.Context())
	want := from.(transport.Identified).NodeID() + " to " + to
	if err == nil && (string(f.Head) != string(want) || s.Peer().ID != to) {
		t.Errorf("%q from %v, want %q", f.Head, s.Peer(), want)
	}
	return err
}

func TestWhoReachesWhom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := transport.NewNetwork()
		a, b := New(net.Node("a"), "a"), New(net.Node("b"), "b")
		a1, a2 := greet(t, a.Node(1)), greet(t, a.Node(2))
		b1, b3 := greet(t, b.Node(1)), greet(t, b.Node(3))
		check := func(from transport.Transport, want error, to ...cluster.NodeID) {
			t.Helper()
			for _, id := range to {
				if err := call(t, from, id); !errors.Is(err, want) {
					t.Errorf("to %s: %v, want %v", id, err, want)
				}
			}
		}
		for _, from := range []transport.Transport{a1, a2, b1, b3} {
			check(from, nil, "a", "a#2", "b", "b#3")
			check(from, transport.ErrNoHandler, "b#2")
		}
		check(greet(t, net.Node("plain")), nil, "a")
		check(a1, nil, "plain")

		misnamed := greet(t, New(net.Node("b#3"), "b#3").Node(1))
		if call(t, misnamed, "a") == nil || call(t, misnamed, "a#2") == nil {
			t.Error("a host passes for a node of another")
		}
		silent, err := net.Node("plain").Dial(t.Context(), transport.Peer{ID: "a"}, "greet#2")
		if err == nil {
			_, err = silent.Recv(t.Context())
		}
		if !errors.Is(err, transport.ErrBroken) {
			t.Errorf("a caller without a number: %v", err)
		}

		net.Kill("a") // nodes of one host need no network
		check(a1, nil, "a#2")
		check(a2, nil, "a")
	})
}

func FuzzCaller(f *testing.F) {
	f.Add([]byte{0, 2}, "a#2")
	f.Add([]byte{0, 0}, "a#02")
	f.Add([]byte{255, 255}, "a#1")
	f.Fuzz(func(t *testing.T, head []byte, id string) {
		if back := Name(Parse(cluster.NodeID(id))); string(back) != id {
			t.Fatalf("%q becomes %q", id, back)
		}
		if number, ok := decodeCaller(transport.Frame{Head: head}); ok {
			if host, n := Parse(Name("a", number)); host != "a" || n != number {
				t.Fatalf("node %d of a is node %d of %s", number, n, host)
			}
		}
	})
}
