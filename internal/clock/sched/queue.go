package sched

// queue is a first-in, first-out list of a fixed size.
type queue[T any] struct {
	items     []T
	head, len int
}

func newQueue[T any](size int) queue[T] { return queue[T]{items: make([]T, size)} }

// push adds an item, unless the queue is full.
func (q *queue[T]) push(item T) bool {
	if q.len == len(q.items) {
		return false
	}
	q.items[(q.head+q.len)%len(q.items)] = item
	q.len++
	return true
}

func (q *queue[T]) first() T { return q.items[q.head] }

func (q *queue[T]) pop() T {
	var item T
	item, q.items[q.head] = q.items[q.head], item
	q.head, q.len = (q.head+1)%len(q.items), q.len-1
	return item
}
