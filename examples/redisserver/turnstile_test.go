package main

import (
	"context"
	"sync"
	"testing"
	"time"
)

// meddling is a context that calls a function when it is asked for its error. The node asks before
// each write.
type meddling struct {
	context.Context
	meddle func()
}

func (m meddling) Err() error {
	m.meddle()
	return m.Context.Err()
}

// A command that reads before it writes gets through, even if other clients write its key between
// the two whenever they can. Many clients of a slow disk do that.
func TestNobodyStarves(t *testing.T) {
	const most = 50
	says := func(script string) func(*dialog) { return func(d *dialog) { d.say(script) } }
	writes := map[string]func(*dialog){
		"set": says("set a 1"), "setex": says("setex a 99 1"), "mset": says("mset {a}b 1 a 1"),
		"incr": says("incr a"),
		"pipeline": func(d *dialog) {
			d.c.pipeline.pairs = [][2][]byte{{[]byte("b"), nil}, {[]byte("a"), []byte("1")}}
			d.c.settle()
		},
	}
	onAPrimary(t, func(t *testing.T, s *server) {
		for name, write := range writes {
			for script, want := range map[string]string{
				"multi; get a; set {a}c 1; exec": "*2", "copy a {a}c replace": ":1",
				"getset a 1": "$", "del a {a}d": ":1", "incr a": ":",
			} {
				d, meddled := newDialog(t, s), 0
				var others sync.WaitGroup
				d.want("set a 1", okReply)
				d.c.ctx = meddling{d.c.ctx, func() {
					if meddled++; meddled < most {
						other := newDialog(t, s)
						others.Go(func() { write(other) })
						time.Sleep(10 * time.Millisecond)
					}
				}}
				d.want(script, want)
				if others.Wait(); meddled >= most {
					t.Errorf("%q gets through only when no more %s comes", script, name)
				}
			}
		}
		if n := s.turns.losers.Load(); n != 0 {
			t.Errorf("%d losers are left", n)
		}
	})
}
