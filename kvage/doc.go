// Package kvage encrypts archives and backups with age (https://age-encryption.org). It is a
// package of its own, so that only programs that encrypt link that library.
//
// Hosts need only public keys to write. Make a pair with `kvctl keygen` or age-keygen, and keep the
// private key away from the hosts and from the archive.
//
// Keys and values are encrypted. Names of clusters and groups, times, sizes and counts are not.
// After a change of keys, the next backup saves all data again, and older ones still need the old
// key. A host that runs restore drills also needs [Keys].Private.
package kvage
