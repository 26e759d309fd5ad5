// Package secret reads the list of secrets that the processes of a cluster share, and derives from
// each secret what they use in its place: an authority for TLS, and a token for kvctl.
//
// Both come from HKDF-SHA256, under labels that must never change. Neither tells the other, or the
// secret. Nothing keeps the text of a secret, and no error shows a part of it.
package secret
