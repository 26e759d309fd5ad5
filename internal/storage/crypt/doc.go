// Package crypt has the keys with which an engine encrypts its files.
//
// The user's key encrypts nothing itself. Each use has a key of its own, which HKDF-SHA-256 derives
// from it ([Key.For]). Data is sealed with AES-256-GCM and a random nonce. No nonce depends on a
// counter or a position, so a file may be cut, rewritten, copied or restored at any time.
package crypt
