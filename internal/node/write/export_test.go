package write

// What the tests with whole nodes need. These are external, because package node imports this one.
var (
	CacheFor      = (*Server).cacheFor
	ReadWritten   = readWritten
	ErrCannotTell = errCannotTell
)
