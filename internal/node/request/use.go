package request

// Use tells what a request does with a key, as far as that matters to other requests.
type Use uint8

// The uses of keys.
const (
	Owns     Use = iota // it may write anything, so it excludes all other uses but Steadies
	Shares              // it only reads
	Adds                // it adds to a counter, and the order of additions makes no difference
	Guards              // it needs the value to stay as it is
	Renews              // it changes only the expiry
	Steadies            // it reads, and must not see one addition without an earlier one
)

// GoesWith reports whether two requests may have the same key at a time.
func (u Use) GoesWith(other Use) bool {
	a, b := min(u, other), max(u, other)
	switch {
	case b == Steadies:
		return a != Adds
	case a == Guards:
		return true
	case a == Shares:
		return b == Shares || b == Guards
	}
	return a == Adds && b == Adds
}

// IsGuard reports whether an operation only requires a value.
func (op *Op) IsGuard() bool { return op.Kind == OpRequire && op.Cond == CondValue }
