package kvcache

import (
	"container/list"
	"sync/atomic"
	"time"
)

// near holds the entries of this process. It evicts by SIEVE: a hand goes from old entries to new
// ones, and takes the first that was not read since its last pass. A hit changes no order, so get
// needs only the cache's read lock.
type near[V any] struct {
	limit int
	byKey map[string]*nearEntry[V]
	order list.List // of *nearEntry[V], oldest first
	hand  *list.Element
}

type nearEntry[V any] struct {
	result[V] // never changed
	key       string
	place     *list.Element
	read      atomic.Bool
}

func (n *near[V]) get(key string, now time.Duration) *result[V] {
	e := n.byKey[key]
	if e == nil || now >= e.keep {
		return nil
	}
	if !e.read.Load() {
		e.read.Store(true)
	}
	return &e.result
}

func (n *near[V]) put(key string, r result[V]) {
	if n.limit == 0 {
		return
	}
	e := &nearEntry[V]{result: r, key: key}
	if old := n.byKey[key]; old != nil { // it had grown too old, and was asked for again
		e.place, old.place.Value = old.place, e
		e.read.Store(true)
	} else {
		n.freeSpace()
		e.place = n.order.PushBack(e)
	}
	n.byKey[key] = e
}

func (n *near[V]) freeSpace() {
	for len(n.byKey) >= n.limit {
		if n.hand == nil {
			n.hand = n.order.Front()
		}
		e := n.hand.Value.(*nearEntry[V])
		n.hand = n.hand.Next()
		if !e.read.Swap(false) {
			n.drop(e.key)
		}
	}
}

func (n *near[V]) drop(key string) {
	e := n.byKey[key]
	if e == nil {
		return
	}
	if n.hand == e.place {
		n.hand = e.place.Next()
	}
	n.order.Remove(e.place)
	delete(n.byKey, key)
}

func (n *near[V]) clear() {
	clear(n.byKey)
	n.order.Init()
	n.hand = nil
}
