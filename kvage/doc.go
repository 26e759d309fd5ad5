// Package kvage encrypts archives and backups with age (https://age-encryption.org). It is a
// package of its own, so that only programs that encrypt link that library.
//
// Hosts need only public keys to write. Make a pair with `kvctl keygen` or age-keygen, and keep the
// private key away from the hosts and from the archive.
package kvage
