package kvtable

import "github.com/hessonite/kv"

// scanPage is how many entries one request of a scan returns.
const scanPage = 256

// localReader is a Reader that can try some reads on the copy of its own host, and have them all
// confirmed with one request. That of Node.Reader is one.
type localReader interface {
	ReadLocally(func(kv.Reader)) (done bool, err error)
}

// inOneRequest returns the result of read, which takes several requests through r. It tries the
// host's copy first, so read may be called twice.
func inOneRequest[V any](r kv.Reader, read func(kv.Reader) (V, error)) (V, error) {
	l, ok := r.(localReader)
	if !ok {
		return read(r)
	}
	var found, none V
	var failed error
	switch done, err := l.ReadLocally(func(r kv.Reader) { found, failed = read(r) }); {
	case !done:
		return read(r)
	case err != nil:
		return none, err
	}
	return found, failed
}
