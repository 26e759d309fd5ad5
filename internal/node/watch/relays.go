package watch

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
)

// The watches of a node share a few feeds of each group (relay.go), however many they are.
// The first prefixes get a feed of their own, so that a node with few watches receives nothing that
// it does not need. Later ones share a feed of what they have in common, and at last one of all
// keys. There can be two of those: with values and without.
const (
	exactRelays  = 3
	narrowRelays = exactRelays + 2
	// maxFetches is how many watches of a group may catch up at a time, each on its own stream.
	maxFetches = 4
)

// relays are the shared feeds of a node. mu is taken before the lock of wait.Tasks, and under no
// other lock.
type relays struct {
	mu      sync.Mutex
	byGroup map[cluster.GroupID][]*relay
}

// subscribe returns a subscription to the changes that r asks for. The caller closes it. wake gets
// a value when there may be something to read.
func (all *relays) subscribe(svc *Service, r feedRequest, wake chan<- struct{}) *subscription {
	s := &subscription{request: r, epoch: svc.coord.View().Groups[r.Group].Epoch, wake: wake,
		pause: backoff{svc: svc}}
	all.mu.Lock()
	defer all.mu.Unlock()
	others := all.byGroup[r.Group]
	for _, o := range others {
		if o.covers(r) && (s.relay == nil || len(o.request.Prefix) > len(s.relay.request.Prefix)) {
			s.relay = o
		}
	}
	if s.relay == nil {
		s.relay = all.start(svc, widen(r, others), others)
	}
	s.relay.users++
	return s
}

// widen returns the request of a new relay that covers r.
func widen(r feedRequest, others []*relay) feedRequest {
	r.Tell = 0
	if len(others) < exactRelays {
		return r
	}
	common := 0
	for _, o := range others {
		n, p := 0, o.request.Prefix
		for n < min(len(p), len(r.Prefix)) && p[n] == r.Prefix[n] {
			n++
		}
		common = max(common, n)
	}
	if len(others) >= narrowRelays {
		common = 0
	}
	r.Prefix = r.Prefix[:common]
	return r
}

// covers reports whether the relay brings all that a request asks for. A feed of all keys needs no
// beat to tell its position.
func (r *relay) covers(want feedRequest) bool {
	has := r.request
	return bytes.HasPrefix(want.Prefix, has.Prefix) && (want.KeysOnly || !has.KeysOnly) &&
		(has.Beat <= want.Beat || len(has.Prefix) == 0)
}

// start runs a new relay until its last user leaves, or the node closes. The caller holds mu.
func (all *relays) start(svc *Service, request feedRequest, others []*relay) *relay {
	ctx, stop := context.WithCancel(svc.tasks.Context())
	r := &relay{svc: svc, request: request, stop: stop, heard: time.Now(),
		waiting: map[*subscription]struct{}{}}
	if len(others) > 0 {
		r.fetches = others[0].fetches
	} else {
		r.fetches = &fetches{running: make(chan struct{}, maxFetches)}
	}
	if all.byGroup == nil {
		all.byGroup = map[cluster.GroupID][]*relay{}
	}
	all.byGroup[request.Group] = append(others, r)
	svc.tasks.Go(func(context.Context) {
		err := r.run(ctx)
		all.mu.Lock()
		all.remove(r)
		all.mu.Unlock()
		if ctx.Err() == nil {
			r.fail(err)
		}
	})
	return r
}

// leave stops a relay when its last user has left.
func (all *relays) leave(r *relay) {
	all.mu.Lock()
	defer all.mu.Unlock()
	r.users--
	if r.users == 0 {
		r.stop()
		all.remove(r)
	}
}

// remove gives a relay no more users. The caller holds mu.
func (all *relays) remove(r *relay) {
	g := r.request.Group
	all.byGroup[g] = slices.DeleteFunc(all.byGroup[g], func(o *relay) bool { return o == r })
	if len(all.byGroup[g]) == 0 {
		delete(all.byGroup, g)
	}
}
