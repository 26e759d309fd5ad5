// Package codec writes and reads the fields of binary messages. Numbers are little endian.
//
// A Decoder never panics, and never allocates more than its input has. After the first fault every
// field reads as zero, so callers check the error once, with End.
package codec
