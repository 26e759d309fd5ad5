package kv

// ReadTransact lets code that has only the Reader read at one moment, as kvtable must for a sum
// with marked records. It is found by a type assertion, because the interface Reader cannot grow.
func (r *nodeReader) ReadTransact(f func(*ReadTx) error) error { return r.n.ReadTransact(r.ctx, f) }
