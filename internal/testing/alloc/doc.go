// Package alloc measures how much memory a function allocates. Tests of decoders need it: whatever
// lengths a peer announces, a decoder must allocate no more than a small multiple of the bytes that
// have arrived.
package alloc
