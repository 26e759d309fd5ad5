// Package datadir manages a node's directory around its Badger databases. It locks the directory,
// says whose it is and how the last process left it, verifies the files, and follows the free
// space ([Space]). The directory holds:
//
//	META         owner, store ID, key, and how the directory was left (JSON; replaced as a whole)
//	CURRENT      the name of the database that is the base
//	store-<n>/   a Badger database: the base, or a leftover of a sync, which Open removes
//	staging-<n>  a staging store that is incomplete, or is being copied over the base
//	damaged-<t>/ a store that was set aside (see aside.go)
//	former-host-<n>/ what else the directory held when it was a host's (see move.go)
//	LOCK         locked while the directory is open
package datadir
