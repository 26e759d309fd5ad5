// Package record defines the encoding of one change of one key. The log, the network, checkpoints
// and the blocks of the memory engine all contain these same bytes. So what was encoded once is
// never encoded again.
package record
