package wait

import "sync"

// Once is sync.Once for a function that waits, such as a Close. Later callers wait on a channel,
// not on a mutex: in a testing/synctest bubble, time stands still while a goroutine waits for a
// mutex, so the first call would never end. The zero value is ready to use.
type Once struct {
	mu   sync.Mutex
	done chan struct{}
}

// Do calls f if no call came before. It returns when the first call has returned.
func (o *Once) Do(f func()) {
	o.mu.Lock()
	first := o.done == nil
	if first {
		o.done = make(chan struct{})
	}
	done := o.done
	o.mu.Unlock()
	if !first {
		<-done
		return
	}
	defer close(done)
	f()
}
